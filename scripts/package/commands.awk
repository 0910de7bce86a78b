# Prints the commands in Markdown pages, in their order and one on each line: awk -f commands.awk PAGE...
#
# In a code block, each line is a command, with these exceptions:
#  - If the block has prompts ("$ "), the other lines are output.
#  - A block with box-drawing characters is a picture.
#  - A fence that names a language other than sh or diff, such as ```yaml or ```text, has no commands.
#    ```bash is for a whole script, which test-pages runs as one.
# In the text, a command is in backquotes, and begins with the name of a program.

BEGIN {
	programs = "etcdops|etcdctl|etcdutl|etcd|systemctl|journalctl|systemd-[a-z]+|apt|apt-get|dpkg|dnf|rpm|tar|man|sudo|" \
		"chgrp|chown|chmod|install|cp|mv|mkdir|rm|cat|echo|kill|curl|openssl|go|git|podman|podman-compose|docker|kubectl|ctr|crictl|" \
		"kubeadm|promtool|patronictl|ssh|jq|grep|runuser|useradd|usermod|groupadd|[.]|scripts/[a-z/-]+"
}

FNR == 1 { text(); block() }

/^ *```/ {
	text()
	block()
	fenced = !fenced
	language = fenced ? substr($1, 4) : ""
	next
}
fenced {
	if (language == "diff") sub(/^[-+]/, "")
	if (language == "" || language == "sh" || language == "diff") lines[++count] = $0
	next
}
/^ *$/ { text(); next }
/^    / && paragraph == "" { lines[++count] = $0; next }
{
	block()
	paragraph = paragraph " " $0
}

END { text(); block() }

# block prints the commands in lines.
function block(    i, n, prompts, command) {
	n = count
	count = 0
	for (i = 1; i <= n; i++) {
		if (lines[i] ~ /─|│/) return
		if (lines[i] ~ /^ *\$ /) prompts = 1
	}
	for (i = 1; i <= n; i++) {
		if (prompts && !sub(/^ *\$ /, "", lines[i])) continue
		command = words(lines[i])
		while (i < n && continues(command)) command = join(command, words(lines[++i]))
		if (command != "") print command
	}
}

# continues reports whether a command needs the next line. An assignment and cd only prepare that line.
function continues(command) {
	if (command ~ /(\\|&&|\|)$/ || inQuotes(command)) return 1
	if (command ~ /^(\(set -e; )?for /) return command !~ /[;&] done/
	return command ~ /^(cd [^ ]+|[a-z]+=[^ ]+( [a-z]+=[^ ]+)*)$/
}

function inQuotes(command) { return gsub(/'/, "", command) % 2 }

function join(command, line) {
	if (sub(/ *\\$/, "", command) || command ~ /(&|\|| do| then)$/ || inQuotes(command)) return command " " line
	return command "; " line
}

# text prints the commands in paragraph.
function text(    parts, n, i, span) {
	n = split(paragraph, parts, "`")
	paragraph = ""
	for (i = 2; i < n; i += 2) {
		span = words(parts[i])
		# The pages leave out the first words where they are obvious.
		if (span ~ /^(status|members|discover|clients|requests|promote|demote) -/) span = "proxy " span
		if (span ~ /^(proxy |member start|demo )/) span = "etcdops " span
		if (span ~ "^(" programs ") ") print span
	}
}

# words returns a line without its comment, and with single spaces.
function words(line) {
	sub(/ # .*/, "", line)
	gsub(/ +/, " ", line)
	gsub(/^ | $/, "", line)
	return line
}
