package h1

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strconv"
)

// relayChunks is like copyTo for a chunked response of which nothing has been read, but keeps the size of each chunk.
// etcd sends each message of a stream as one chunk, and clients such as etcd3gw rely on these boundaries. Data is passed
// on as it arrives, so a chunk may have any size, and a truncated chunk stays incomplete.
func (b *body) relayChunks(dst *bufio.Writer) error {
	for {
		size, err := readChunkSize(b.br)
		if err != nil {
			return err
		}
		if size == 0 {
			break
		}

		writeChunkSize(dst, size)
		chunk := body{br: b.br, left: size}
		err = chunk.copyTo(dst, false, false)
		b.read += chunk.read
		if !chunk.ended.Load() {
			return err
		}

		if rest, err := readChunkLine(b.br); err != nil {
			return err
		} else if len(rest) > 0 {
			return errBadResponse
		}
		put(dst, "\r\n")
	}

	if b.err = b.readTrailer(); !errors.Is(b.err, io.EOF) {
		return b.err
	}
	b.ended.Store(true)
	b.writeLastChunk(dst)
	return nil
}

// maxSizeDigits is the same limit for the size of a chunk as in net/http.
const maxSizeDigits = 16

// readChunkSize reads the first line of a chunk. It drops extensions, which are only for one connection (RFC 9112
// section 7.1.1).
func readChunkSize(br *bufio.Reader) (int64, error) {
	line, err := readChunkLine(br)
	if err != nil {
		return 0, err
	}
	digits, _, _ := bytes.Cut(bytes.TrimRight(line, " \t"), []byte(";"))
	size, err := strconv.ParseUint(string(digits), 16, 63)
	if err != nil || len(digits) > maxSizeDigits {
		return 0, errBadResponse
	}
	return int64(size), nil
}

// readChunkLine returns a line without its CRLF. The line must fit in br's buffer, and is valid until the next read.
func readChunkLine(br *bufio.Reader) ([]byte, error) {
	line, err := br.ReadSlice('\n')
	if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
		return nil, err
	}
	line, end, _ := bytes.Cut(line, []byte("\r"))
	if string(end) != "\n" {
		return nil, errBadResponse
	}
	return line, nil
}

// writeChunkSize writes the first line of a chunk.
func writeChunkSize(dst *bufio.Writer, size int64) {
	_, _ = dst.Write(append(strconv.AppendInt(dst.AvailableBuffer(), size, 16), "\r\n"...))
}

// writeLastChunk ends a chunked copy of the body, with the body's trailer.
func (b *body) writeLastChunk(dst *bufio.Writer) {
	put(dst, "0\r\n")
	(&head{fields: b.trailer}).passOn(dst, ourFields)
	put(dst, "\r\n")
}
