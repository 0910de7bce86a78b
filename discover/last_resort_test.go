package discover

import (
	"errors"
	"io/fs"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"etcdops/scripts/testkit/fake"
)

// testdata/script/proxy-start-last-resort.txtar has the case in which another source answers in time.
func TestLastResortIsSavedAfterProbation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		(&fake.Member{Answer: &pb.StatusResponse{Header: &pb.ResponseHeader{ClusterId: clusterA}}}).Serve(t, "m1:2379")
		config := Config{DataDir: t.TempDir(), InitialCluster: cluster(fake.RefusingURL(t)), LastEndpoints: []string{"http://m1:2379"}}
		f := NewFollower(config)
		for _, isSaved := range []bool{false, false, true} {
			list, err := f.Refresh(t.Context())
			_, fileErr := readClusterFile(clusterFilePath(config.DataDir))
			if err != nil || list.ClusterID != clusterA || errors.Is(fileErr, fs.ErrNotExist) == isSaved {
				t.Errorf("got cluster %s, %v; the file: %v", list.ClusterID, err, fileErr)
			}
			time.Sleep(probation * 2 / 3)
		}
	})
}
