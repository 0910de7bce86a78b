package peers

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

// Hold is the program "hold" of the scripts. It stands in for a stopped member at its peer address until another
// member posts a raft message. Then it frees the address and prints "holding". The message fails when Hold ends.
//
//	hold ADDRESS
func Hold(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: hold ADDRESS")
	}
	l, err := net.Listen("tcp", args[0])
	if err != nil {
		return err
	}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		if line, _ := bufio.NewReader(c).ReadString('\n'); strings.HasPrefix(line, "POST /raft ") {
			_ = l.Close()
			fmt.Println("holding")
			_, err := io.Copy(io.Discard, c)
			return err
		}
		_ = c.Close()
	}
}
