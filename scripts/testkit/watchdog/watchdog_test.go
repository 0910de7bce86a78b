package watchdog

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"etcdops/scripts/testkit/needs"
	"etcdops/scripts/testkit/wait"
)

// roleVariable makes TestChild start processes ("processes"), or a test binary that does ("binary").
const roleVariable = "WATCHDOG_TEST_ROLE"

func TestMain(m *testing.M) {
	Start()
	m.Run()
}

// The script tests-killed.txtar shows the same with etcd, agents and a demo.
func TestNothingIsLeft(t *testing.T) {
	t.Parallel()
	kill := func(pid int) error { return syscall.Kill(pid, syscall.SIGKILL) }
	for _, c := range []struct {
		name, role, timeout string
		end                 func(pid int) error
	}{
		{"killed", "processes", "0", kill},
		{"process group killed", "processes", "0", func(pid int) error { return kill(-pid) }},
		{"timeout", "processes", "2s", func(int) error { return nil }},
		{"process of another user", "users", "0", kill},
		{"nested test binary", "binary", "0", kill},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if c.role == "users" {
				needs.Root(t)
			}
			unrelated := exec.CommandContext(t.Context(), "sleep", "infinity")
			must(t, unrelated.Start())
			binary := child(c.role, "-test.timeout="+c.timeout)
			binary.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			pipe, err := binary.StdoutPipe()
			must(t, err)
			must(t, binary.Start())
			output := bufio.NewReader(pipe)
			// On a slow machine, the timeout may come before all processes have started.
			if line, err := output.ReadString('\n'); line != "started\n" && c.timeout == "0" {
				t.Fatalf("the test binary printed %q: %v", line, err)
			}
			must(t, c.end(binary.Process.Pid))

			ended := make(chan error, 1)
			go func() {
				_, err := io.Copy(io.Discard, output)
				ended <- err
			}()
			must(t, wait.Receive(t, "the end of the output, which all processes share", ended))
			if binary.Wait() == nil {
				t.Error("the test binary succeeded")
			}
			must(t, unrelated.Process.Signal(syscall.SIGTERM))
			if err := unrelated.Wait(); fmt.Sprint(err) != "signal: terminated" {
				t.Errorf("an unrelated process ended with %v", err)
			}
		})
	}
}

func child(role string, flags ...string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", append(flags, "-test.run=^TestChild$")...)
	cmd.Env = append(os.Environ(), roleVariable+"="+role)
	return cmd
}

// TestChild starts processes that are hard to find, and never returns.
func TestChild(t *testing.T) {
	switch os.Getenv(roleVariable) {
	case "binary":
		binary := child("processes")
		binary.Stdout = os.Stdout
		t.Fatal(binary.Run())
	case "processes", "users":
		sh := func(script string, attr syscall.SysProcAttr) *exec.Cmd {
			cmd := &exec.Cmd{Path: "/bin/sh", Args: []string{"sh", "-c", script}, Dir: "/", Env: []string{}, Stdout: os.Stdout, SysProcAttr: &attr}
			must(t, cmd.Start())
			return cmd
		}
		must(t, sh("sleep infinity &", syscall.SysProcAttr{Setsid: true}).Wait())
		must(t, sh("sleep infinity", syscall.SysProcAttr{Setsid: true}).Process.Signal(syscall.SIGSTOP))
		sh("trap '' TERM HUP INT; while :; do sleep infinity & sleep 0.05; done", syscall.SysProcAttr{Setpgid: true})
		if os.Getenv(roleVariable) == "users" {
			sh("sleep infinity", syscall.SysProcAttr{Setsid: true, Credential: &syscall.Credential{Uid: 65534, Gid: 65534}})
		}
		fmt.Println("started")
		time.Sleep(time.Hour)
	default:
		t.Skip("TestNothingIsLeft runs this test")
	}
}

// The tests of each package that can start processes call Start.
func TestPackagesStartIt(t *testing.T) {
	t.Parallel()
	const format = `{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}} {{.Imports}} {{.TestImports}} {{.XTestImports}}{{end}}`
	list, err := exec.Command("go", "list", "-f", format, "etcdops/...").Output()
	must(t, err)
	for line := range strings.Lines(string(list)) {
		names := strings.Fields(strings.NewReplacer("[", "", "]", "").Replace(line))
		has := func(name string) bool { return slices.Contains(names, name) }
		if (has("os/exec") || has("etcdops/promote") || has("etcdops/promote/etcd")) && !has("etcdops/scripts/testkit/watchdog") {
			t.Errorf("%s needs a TestMain that calls watchdog.Start", names[0])
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
