package socket

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"
)

// These are the messages of sock_diag(7), each with its netlink header.
type (
	diagRequest struct {
		Header           unix.NlMsghdr
		Family, Protocol uint8
		_                [2]uint8
		States           uint32
		ID               diagID
	}
	diagResponse struct {
		Header     unix.NlMsghdr
		_, State   uint8
		_          [2]uint8
		ID         diagID
		_          [3]uint32
		UID, Inode uint32
	}
	diagID struct {
		FromPort, ToPort [2]byte // big-endian
		From, To         [16]byte
		Interface        uint32
		Cookie           [2]uint32
	}
)

// ownerOf returns the user and the inode of this machine's TCP socket with these addresses, or -1 and 0. It needs
// no permissions, and its time doesn't depend on the number of sockets.
func ownerOf(from, to netip.AddrPort) (uid int, inode uint32) {
	const anyCookie = ^uint32(0)
	request := diagRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, ID: diagID{Cookie: [2]uint32{anyCookie, anyCookie}}}
	request.Header = unix.NlMsghdr{Len: uint32(binary.Size(request)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	if from.Addr().Unmap().Is4() {
		request.Family = unix.AF_INET
	}
	binary.BigEndian.PutUint16(request.ID.FromPort[:], from.Port())
	binary.BigEndian.PutUint16(request.ID.ToPort[:], to.Port())
	copy(request.ID.From[:], from.Addr().Unmap().AsSlice())
	copy(request.ID.To[:], to.Addr().Unmap().AsSlice())

	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return -1, 0
	}
	defer unix.Close(fd)
	message, _ := binary.Append(make([]byte, 0, 512), binary.NativeEndian, request) // can't fail for this type
	// The kernel responds during the write. Otherwise, the read fails.
	_, _ = unix.Write(fd, message)
	n, _ := unix.Read(fd, message[:cap(message)])
	var r diagResponse
	_, err = binary.Decode(message[:max(n, 0)], binary.NativeEndian, &r)
	// If there is no such connection, the kernel may find a listener. A closed socket has no inode and no user.
	if err != nil || r.Header.Type != unix.SOCK_DIAG_BY_FAMILY || r.State == unix.BPF_TCP_LISTEN || r.Inode == 0 {
		return -1, 0
	}
	return int(r.UID), r.Inode
}
