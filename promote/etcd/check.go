package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// noDataDir can never be a directory. etcd 3.4 to 3.7 validate their settings, and then exit because they can't list
// it, before they open a port or write a file (identifyDataDirOrDie in server/etcdmain/etcd.go).
const noDataDir = os.DevNull + "/etcdops"

// CheckSettings returns an error if this etcd would refuse a member's settings. It gets them twice: as NAME=value
// pairs, and by the names of their flags. environ is that of the service. The member may be running.
func (b Binary) CheckSettings(ctx context.Context, environ, variables []string, settings map[string]string) error {
	variables = WithoutVariables(variables, []string{"--log-outputs", "--log-output", "--enable-log-rotation", "--log-level"}) // so it only logs to us
	output, err := b.run(ctx, nil, slices.Concat(Environment(environ), variables, []string{Variable("data-dir") + "=" + noDataDir}))
	log := newLastLines(io.Discard)
	_, _ = log.Write(output)
	switch cause := log.cause(); {
	case cause == "":
		return err
	case !strings.Contains(cause, noDataDir):
		return errors.New(cause)
	}
	// etcd reads this value only after it has opened its ports (parseCompactionRetention in server/embed/etcd.go).
	retention := cmp.Or(settings["auto-compaction-retention"], "0")
	_, noNumber := strconv.ParseUint(retention, 10, 63)
	if _, noTime := time.ParseDuration(retention); noNumber != nil && noTime != nil {
		return fmt.Errorf("--auto-compaction-retention: %w", noTime)
	}
	return nil
}
