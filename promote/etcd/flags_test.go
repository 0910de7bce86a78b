package etcd

import (
	"fmt"
	"strings"
	"testing"
)

func TestFlags(t *testing.T) {
	args := strings.Fields("--peer-auto-tls -cert-file a --quota-backend-bytes -1 --cert-file=b=c --max-wals= --pre-vote")
	if got, want := fmt.Sprint(FlagValues(args)), "map[cert-file:b=c max-wals: peer-auto-tls:true pre-vote:true quota-backend-bytes:-1]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, want := strings.Join(WithoutFlag(args, "cert-file"), " "), "--peer-auto-tls --quota-backend-bytes -1 --max-wals= --pre-vote"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
