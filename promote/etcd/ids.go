package etcd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"google.golang.org/protobuf/proto"

	"etcdops/discover/datadir"
	"etcdops/discover/member"
)

// headLimit is how much of a log file is searched for the IDs, in bytes. The IDs are in the first 100 bytes.
const headLimit = 64 << 10

// ReadIDs returns the IDs of the member and the cluster from a member's log. Each of the log's files begins
// with them (Create in server/storage/wal/wal.go).
func ReadIDs(dataDir, walDir string) (id member.MemberID, cluster member.ClusterID, err error) {
	dir, err := datadir.Open(cmp.Or(walDir, filepath.Join(dataDir, MemberDir, "wal")))
	if err != nil {
		return 0, 0, err
	}
	defer dir.Close()
	names, err := dir.Names()
	i := slices.IndexFunc(names, IsLog)
	if i < 0 {
		return 0, 0, cmp.Or(err, os.ErrNotExist)
	}

	file, err := dir.OpenFile(names[i], os.O_RDONLY)
	if err != nil {
		return 0, 0, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return 0, 0, err
	}

	decoder, record := wal.NewDecoder(logHead{io.LimitReader(file, headLimit), headInfo{info}}), &walpb.Record{}
	for err == nil && record.GetType() != wal.MetadataType {
		err = decoder.Decode(record)
		if record.GetType() == wal.CrcType {
			decoder.UpdateCRC(record.GetCrc())
		}
	}
	if errors.Is(err, io.ErrUnexpectedEOF) && info.Size() > headLimit {
		err = fmt.Errorf("a record at its beginning is damaged, or larger than the limit of %d KiB", headLimit>>10)
	}

	var ids pb.Metadata
	if err == nil {
		err = proto.Unmarshal(record.Data, &ids)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("read %s: %w", dir.Path(names[i]), err)
	}
	return member.MemberID(ids.GetNodeID()), member.ClusterID(ids.GetClusterID()), nil
}

// logHead is the beginning of a log file. etcd's decoder allocates the length that a record claims to have, up
// to the size of the file, so logHead also reports a smaller size.
type logHead struct {
	io.Reader
	info headInfo
}

// FileInfo implements fileutil.FileReader.
func (h logHead) FileInfo() (fs.FileInfo, error) { return h.info, nil }

type headInfo struct{ fs.FileInfo }

// Size implements fs.FileInfo.
func (i headInfo) Size() int64 { return min(i.FileInfo.Size(), headLimit) }
