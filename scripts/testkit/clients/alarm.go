package clients

import (
	"context"
	"errors"
	"flag"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Alarm is the program "alarm" of the scripts: it raises an alarm for a member, which etcdctl can't do.
//
//	alarm [-user NAME:PASSWORD] URL NOSPACE|CORRUPT ID
func Alarm(args []string) error {
	flags := flag.NewFlagSet("alarm", flag.ContinueOnError)
	user := flags.String("user", "", "name and password")
	if err := flags.Parse(args); err != nil || flags.NArg() != 3 {
		return errors.New("usage: alarm [-user NAME:PASSWORD] URL NOSPACE|CORRUPT ID")
	}
	id, err := strconv.ParseUint(flags.Arg(2), 16, 64)
	if err != nil {
		return err
	}
	name, password, _ := strings.Cut(*user, ":")
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{flags.Arg(0)}, Username: name, Password: password})
	if err != nil {
		return err
	}
	defer c.Close()
	request := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: id, Alarm: pb.AlarmType(pb.AlarmType_value[flags.Arg(1)])}
	_, err = pb.NewMaintenanceClient(c.ActiveConnection()).Alarm(context.Background(), request)
	return err
}
