package h1

import (
	"bufio"
	"bytes"
	"errors"
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"etcdops/proxy/stats"
)

const (
	headLimit = 64 << 10 // the maximum length of a response's header, in bytes
	// maxFields limits the fields in a header. maxOptions limits the elements of Connection.
	maxFields, maxOptions = 1000, 64
)

var errHeadTooLong = errors.New("the header is too long")

// readHead reads a header. It skips empty lines at the start (RFC 9112 section 2.2).
func readHead(br *bufio.Reader, limit int) (string, error) {
	for skipped := 0; skipped <= limit; skipped += len("\r\n") {
		if start, err := br.Peek(len("\r\n")); err != nil {
			return "", err
		} else if string(start) != "\r\n" {
			return readLines(br, limit)
		}
		_, _ = br.Discard(len("\r\n"))
	}
	return "", errHeadTooLong
}

// readLines reads up to an empty line. cutLine refuses invalid line endings.
func readLines(br *bufio.Reader, limit int) (string, error) {
	buffered, _ := br.Peek(min(br.Buffered(), limit))
	if n := headLength(buffered); n > 0 { // the usual case, which needs only one copy
		lines := string(buffered[:n])
		_, _ = br.Discard(n)
		return lines, nil
	}

	var lines strings.Builder
	for lineStart := true; ; {
		line, err := br.ReadSlice('\n')
		if lines.Len()+len(line) > limit {
			return "", errHeadTooLong
		}
		lines.Write(line)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			lineStart = false
			continue
		case err != nil:
			return "", err
		case lineStart && (string(line) == "\r\n" || string(line) == "\n"):
			return lines.String(), nil
		}
		lineStart = true
	}
}

// headLength returns the length of p up to the end of its first empty line, or 0 if there is none.
func headLength(p []byte) int {
	for start := 0; ; {
		n := bytes.IndexByte(p[start:], '\n')
		switch {
		case n < 0:
			return 0
		case n == 0, n == 1 && p[start] == '\r':
			return start + n + 1
		}
		start += n + 1
	}
}

// head is the common part of request and response headers. The fields are forwarded byte for byte,
// in the same order. Using an http.Header instead took 30 % of the CPU for a v2 GET.
type head struct {
	line    string // the first line
	fields  []field
	options []string // the elements of Connection, in canonical form
	length  int64    // Content-Length; -1 if there is none
	chunked bool
}

// field is a field line (RFC 9112 section 5).
type field struct {
	line  string // the whole line, with its CRLF
	name  string // the name in canonical form
	value string
}

// refusal is an error that is sent to the client.
type refusal struct {
	reason stats.Reason
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

func bad(text string) *refusal { return &refusal{stats.Malformed, http.StatusBadRequest, text} }

// parse parses the result of readHead. It refuses everything that another parser might interpret
// differently, to prevent request smuggling (RFC 9112 sections 2.2, 5, 6 and 11.2).
func (h *head) parse(raw string) *refusal {
	*h = head{fields: h.fields[:0], length: -1}
	line, rest, no := cutLine(raw)
	h.line = line
	if no != nil {
		return no
	}
	if h.fields, no = parseFields(h.fields, rest); no != nil {
		return no
	}

	for _, f := range h.fields {
		switch f.name {
		case "Content-Length":
			n, err := strconv.ParseUint(f.value, 10, 63)
			if h.length >= 0 || err != nil {
				return bad("Content-Length is invalid or repeated")
			}
			h.length = int64(n)
		case "Transfer-Encoding":
			if h.chunked || !isToken(f.value, "chunked") {
				return bad("the only supported Transfer-Encoding is chunked")
			}
			h.chunked = true
		case "Connection":
			for option := range strings.FieldsFuncSeq(f.value, func(c rune) bool { return c == ',' || c == ' ' || c == '\t' }) {
				h.options = append(h.options, http.CanonicalHeaderKey(option))
			}
		}
	}

	if len(h.options) > maxOptions {
		return bad("the Connection field has more than " + strconv.Itoa(maxOptions) + " elements")
	}
	if h.chunked && h.length >= 0 {
		return bad("Content-Length and Transfer-Encoding are both set")
	}
	return nil
}

func parseFields(list []field, lines string) ([]field, *refusal) {
	for {
		line, rest, no := cutLine(lines)
		if no != nil || line == "" {
			return list, no
		}

		name, value, ok := strings.Cut(line, ":")
		isCommon := isCommonName(name)
		switch {
		case line[0] == ' ' || line[0] == '\t':
			return list, bad("a header field is folded")
		case !ok:
			return list, bad("a header field has no colon")
		case !isCommon && !httpguts.ValidHeaderFieldName(name):
			return list, bad("a header field name is invalid")
		case len(list) == maxFields:
			return list, &refusal{stats.HeaderTooLong, http.StatusRequestHeaderFieldsTooLarge, "more than " + strconv.Itoa(maxFields) + " header fields"}
		}

		if !isCommon {
			name = http.CanonicalHeaderKey(name)
		}
		list = append(list, field{lines[:len(lines)-len(rest)], name, textproto.TrimString(value)})
		lines = rest
	}
}

// isCommonName reports whether etcd or its clients send this field name with most messages. These names are valid and
// canonical, and comparing them is faster than checking each letter.
func isCommonName(name string) bool {
	switch name {
	case "Accept", "Accept-Encoding", "Content-Length", "Content-Type", "Date", "Host", "User-Agent",
		"Access-Control-Allow-Headers", "Access-Control-Allow-Methods", "Access-Control-Allow-Origin",
		"Grpc-Metadata-Content-Type", "X-Etcd-Cluster-Id", "X-Etcd-Index", "X-Raft-Index", "X-Raft-Term":
		return true
	}
	return false
}

// cutLine returns the first line and the rest. It refuses control characters except tabs.
func cutLine(s string) (line, rest string, no *refusal) {
	line, rest, _ = strings.Cut(s, "\n")
	line, ok := strings.CutSuffix(line, "\r")
	switch {
	case !ok:
		return "", "", bad("a header line ends without a carriage return")
	case !httpguts.ValidHeaderFieldValue(line):
		return "", "", bad("the header contains a control character")
	}
	return line, rest, nil
}

// isToken reports whether value and token are equal, ignoring case. The token must be lower-case
// ASCII. The length check excludes non-ASCII letters that fold to ASCII.
func isToken(value, token string) bool {
	return len(value) == len(token) && strings.EqualFold(value, token)
}

func (h *head) has(name string) bool {
	return slices.ContainsFunc(h.fields, func(f field) bool { return f.name == name })
}

// joined returns the values of all fields with this name as one list, then extra (RFC 9110 section 5.3).
func (h *head) joined(name, extra string) string {
	if !h.has(name) {
		return extra
	}
	values := make([]string, 0, 4) // on the stack
	for i := range h.fields {
		if h.fields[i].name == name {
			values = append(values, h.fields[i].value)
		}
	}
	if extra != "" {
		values = append(values, extra)
	}
	return strings.Join(values, ", ")
}
