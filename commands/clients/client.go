// Package clients turns the records of package traffic into the output of "proxy clients" and "proxy requests".
// Start with [Listen]. [NewPrograms] finds the programs on this machine. A [Tally] adds the records up, and a [Log] prints each one.
// All texts from clients pass through quote.Key.
package clients

import (
	"fmt"
	"net"
	"strconv"

	"etcdops/discover/quote"
	"etcdops/proxy/socket"
)

// Client is a program on this machine, all programs of one user that can't be identified, or another machine.
type Client struct {
	Name    string `json:"client,omitempty"` // the name on the screen
	Program string `json:"program,omitempty"`
	PID     int    `json:"pid,omitempty"` // 0 if the program has ended
	UID     *int   `json:"uid,omitempty"`
	User    string `json:"user,omitempty"`
	Address string `json:"address,omitempty"` // the host, without the port; only set if the user is unknown

	// These fields were read while the program was running.
	Parent    string `json:"parent,omitempty"`
	ParentPID int    `json:"parent_pid,omitempty"` // 0 if the parent has ended, too
	Unit      string `json:"unit,omitempty"`       // the systemd unit
}

// remoteClient returns the client for a peer whose user is unknown.
func remoteClient(peer *socket.Peer) *Client {
	host, _, err := net.SplitHostPort(peer.Address)
	if err != nil {
		return &Client{Name: "unix socket"}
	}
	return &Client{Name: quote.Key(host), Address: quote.Key(host)}
}

// named returns a copy of a local client whose Name is built from its other fields.
func (c Client) named() *Client {
	switch {
	case c.PID != 0:
		c.Name = fmt.Sprintf("%s, pid %d", c.Program, c.PID)
	case c.origin() != "":
		c.Name = c.Program + ", from " + c.origin()
	case c.Program != "":
		c.Name = fmt.Sprintf("%s, uid %d", c.Program, *c.UID)
	default:
		c.Name = fmt.Sprintf("uid %d", *c.UID)
	}
	return &c
}

// id tells apart the clients that have the same Name.
func (c *Client) id() string {
	if c.PID != 0 || c.origin() == "" {
		return c.Name
	}
	return c.Name + "\n" + c.User + "\n" + c.Unit
}

// inSentence returns the name without a comma: "confd (pid 4211)".
func (c *Client) inSentence() string {
	if c.Program == "" {
		return c.Name
	}
	return c.Program + " (" + c.Name[len(c.Program)+len(", "):] + ")"
}

// is reports whether a value of the flag --client selects this client.
func (c *Client) is(text string) bool {
	if text == c.Name || text == c.Program || text == c.User || text == c.Unit {
		return true
	}
	return (c.PID != 0 && text == strconv.Itoa(c.PID)) || (c.UID != nil && text == "uid "+strconv.Itoa(*c.UID))
}
