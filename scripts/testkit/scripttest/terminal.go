package scripttest

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	ossignal "os/signal"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/creack/pty"
)

const (
	columns         = 80
	keepColoursFlag = "-colours" // makes "terminal" print the colours, too
)

// erased matches progress that the rest of its line has replaced.
var erased = regexp.MustCompile(`.*\r\x1b\[K`)

var escapeCode = regexp.MustCompile(`\x1b\[[\d;]*[A-Za-z]|\r`)

// terminal implements the program "terminal", which runs another program on a terminal of 80 columns and 24 rows.
// It prints the output without colours, and copies it to the file "screen". A redraw is the line "(redraw)".
// The file "progress" gets the lines that the program has erased.
// SIGINT becomes Ctrl-C. It exits like the program, or with 99 if a line of several words was too wide.
//
//	terminal [-colours] PROGRAM [ARG...]
func terminal(args []string) error {
	keepsColours := len(args) > 0 && args[0] == keepColoursFlag
	if keepsColours {
		args = args[1:]
	}
	if len(args) == 0 {
		return errors.New("usage: terminal [-colours] PROGRAM [ARG...]")
	}
	interrupts := make(chan os.Signal, 1)
	ossignal.Notify(interrupts, os.Interrupt)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "TERM=xterm")
	tty, err := pty.StartWithSize(cmd, &pty.Winsize{Cols: columns, Rows: 24})
	if err != nil {
		return err
	}
	go func() {
		<-interrupts
		_, _ = tty.WriteString("\x03")
	}()
	var screen, progress strings.Builder
	isTooWide := false
	for lines := bufio.NewScanner(tty); lines.Scan(); {
		if strings.Contains(lines.Text(), "\x1b[H") {
			fmt.Println("(redraw)")
		}
		progress.WriteString(strings.ReplaceAll(erased.FindString(lines.Text()), "\r\x1b[K", "\n"))
		coloured := erased.ReplaceAllString(lines.Text(), "")
		line := escapeCode.ReplaceAllString(coloured, "")
		isTooWide = isTooWide || utf8.RuneCountInString(line) > columns && strings.Contains(strings.Trim(line, ` \`), " ")
		fmt.Fprintln(&screen, line)
		if keepsColours {
			line = coloured
		}
		fmt.Println(line)
	}
	_ = cmd.Wait()
	if err := errors.Join(os.WriteFile("screen", []byte(screen.String()), 0o600), os.WriteFile("progress", []byte(progress.String()), 0o600)); err != nil {
		return err
	}
	if isTooWide {
		fmt.Fprintln(os.Stderr, "a line is wider than the terminal")
		os.Exit(99)
	}
	os.Exit(cmd.ProcessState.ExitCode())
	return nil
}

// follow implements the program "follow". It pastes the indented lines of the file "screen" into a shell, and
// fails if one of these commands does. The commands read its standard input. The last one gets the arguments.
func follow(args []string) error {
	screen, err := os.ReadFile("screen")
	if err != nil {
		return err
	}
	commands := strings.Join(regexp.MustCompile(`(?m)^  .*\n`).FindAllString(string(screen), -1), "")
	if commands == "" {
		return errors.New("there is no command on the screen")
	}
	cmd := exec.Command("sh", "-ec", strings.TrimSpace(commands)+" "+strings.Join(args, " "))
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	return cmd.Run()
}
