# Prints the commands in Markdown pages, one on each line: awk -f commands.awk PAGE...
#
# In a code block, each line is a command. If the block has prompts, the other lines are output.
# A block with box-drawing characters is a picture. In the text, a command is in backquotes, and
# begins with the name of a program.

BEGIN {
	RS = "" # a record is a paragraph
	FS = "\n"
	programs = "etcdops|etcdctl|etcdutl|etcd|systemctl|journalctl|systemd-[a-z]+|apt|apt-get|dpkg|dnf|rpm|tar|man|sudo|" \
		"chgrp|chown|chmod|install|cp|mkdir|rm|cat|echo|kill|curl|openssl|go|git|podman|docker|kubectl|scripts/[a-z/-]+"
}

/^```/ || fenced {
	fenced = $NF != "```"
	block()
	next
}
/^    / { block(); next }
{ prompts = 0; text() }

function block(    i, line) {
	if ($0 ~ /─|│/) return
	for (i = 1; i <= NF; i++) {
		line = $i
		while (line ~ /\\$/) line = substr(line, 1, length(line) - 1) $(++i)
		if (sub(/^ *\$ /, "", line)) prompts = 1
		else if (prompts || line ~ /^```/) continue
		sub(/ # .*/, "", line)
		print tidy(line)
	}
}

function text(    parts, n, i, span) {
	n = split($0, parts, "`")
	for (i = 2; i < n; i += 2) {
		span = tidy(parts[i])
		# The pages leave out the first words where they are obvious.
		if (span ~ /^(status|members|discover|promote|demote) -/) span = "proxy " span
		if (span ~ /^(proxy|member|demo) /) span = "etcdops " span
		if (span ~ "^(" programs ") ") print span
	}
}

function tidy(command) {
	gsub(/[ \n]+/, " ", command)
	gsub(/^ | $/, "", command)
	return command
}
