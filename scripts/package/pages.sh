# Functions of test-pages that take commands from the pages, and type them in the box.
#
# run, serves, begin and take get a regular expression for whole commands. Write it in single quotes,
# where check_lists finds it. These variables, set before the function, say what the reader does:
#
#	fill       a sed script that fills in placeholders, or adds flags that the page asks for
#	answer     what to type at the command's prompt
#	directory  where to run the command, if not in /root
#	exit_code  the expected exit code, if not 0

# read_pages writes the commands that are to be run to $work/commands, and the others to $work/marked.
# The tutorial is left out, because it runs as a whole.
read_pages() {
	local pages
	mapfile -t pages < <(find docs -name '*.md' ! -name tutorial.md ! -path 'docs/contributing/*' | LC_ALL=C sort)
	awk -f scripts/package/commands.awk README.md "${pages[@]}" | awk '!seen[$0]++' >"$work/all"
	sed -n 's/^\t//p' scripts/package/not-run.txt >"$work/marked"
	grep -vxFf "$work/marked" "$work/all" >"$work/commands"
}

# check_lists compares the pages with the patterns in test-pages and with not-run.txt. It runs nothing.
check_lists() {
	local pattern
	grep -oE "\b(run|serves|begin|take) '[^']+" scripts/package/test-pages | cut -d "'" -f 2 >"$work/patterns"
	{
		unmatched -E "$work/patterns" "$work/commands" 'neither run in test-pages nor listed in not-run.txt'
		unmatched -F "$work/all" "$work/marked" 'in not-run.txt, but in no page'
		while read -r pattern; do
			grep -qxE "$pattern" "$work/commands" || echo "in test-pages, but in no page: $pattern"
		done <"$work/patterns"
	} | fails grep . >&2
}

# unmatched prints the lines of a file that match none of the patterns.
unmatched() { # -E|-F PATTERNS FILE MESSAGE
	{ grep -vx "$1" -f "$2" "$3" || true; } | sed "s/^/$4: /"
}

# take prints the commands that match, and notes them as done.
take() {
	grep -xE "$1" "$work/commands" | tee -a "$work/done" | sed -E "${fill:-}"
}

# block prints a page's first code block in a language, or its first one after a heading.
block() { # PAGE LANGUAGE [HEADING]
	sed -n "/^#* ${3:-}/,\$p" "$1" | awk -v fence='```'"$2" '$0 == fence { n++; next } $0 == "```" && n == 1 { n++ } n == 1' | grep .
}

# run types all commands that match, in the order of the pages.
run() {
	local commands command
	commands=$(take "$1")
	while read -r command; do type_in "$command"; done <<<"$commands"
}

type_in() { printf %s "${answer:+$answer$'\n'}" | terminal "$1"; }

# terminal runs a command line as root, in a terminal. The output is also in $work/output.
terminal() {
	local code=0
	echo "\$ $1"
	on env -C "${directory:-/root}" SHELL=/bin/bash TERM=dumb SYSTEMD_PAGER= EDITOR=/srv/share/editor \
		script --quiet --return --command "set -eo pipefail; $1" /dev/null | sed -u 's/\r*$//; s/.*\r//' | tee "${output:-$work/output}" || code=$?
	[ $code = "${exit_code:-0}" ] && return
	echo "exit code $code instead of ${exit_code:-0}: $1" >&2
	return 1
}

# begin types the one command that matches in a second terminal, where it runs until ctrl_c.
begin() {
	local command
	command=$(take "$1")
	[[ $command != *$'\n'* ]]
	in_background "$command"
}

in_background() {
	rm -f "$work/ctrl-c"
	: >"$work/background"
	{
		until [ -e "$work/ctrl-c" ] || [ ! -d "$work" ]; do sleep 0.1; done
		printf '\003'
	} | output=$work/background terminal "$1" &
	background=$!
}

ctrl_c() {
	touch "$work/ctrl-c"
	wait $background
}

# shows succeeds if the second terminal shows a text.
shows() { grep -qE "$1" "$work/background"; }

# serves types each command that matches, and ends it when the other arguments, a command, succeed.
serves() {
	local commands command
	commands=$(take "$1")
	while read -r command; do
		in_background "$command"
		eventually "${@:2}"
		ctrl_c
		rm -rf "$home"/{default,proxy}.etcd
	done <<<"$commands"
}
