package admin

import "time"

// Latency is a histogram of the time that a member has taken to begin its responses. A request that times out
// counts with the time that it waited. Long polls and HTTP/1.1 requests with a streamed body aren't timed.
type Latency struct {
	Member  string   `json:"member"`
	Kind    string   `json:"kind"` // "read" or "write"
	Count   int64    `json:"count"`
	Sum     float64  `json:"sum_seconds"`
	Buckets []Bucket `json:"buckets"` // the buckets in ascending order; slower requests are only in Count
}

// Bucket counts all requests that took a given time or less, as in Prometheus.
type Bucket struct {
	UpTo  float64 `json:"le_seconds"`
	Count int64   `json:"count"`
}

// Percentile returns the bounds of the bucket that contains a percentile. In the first bucket, over is 0.
// Beyond the last one, upTo is 0.
func (l *Latency) Percentile(percent int64) (over, upTo time.Duration) {
	for _, b := range l.Buckets {
		bound := time.Duration(b.UpTo * float64(time.Second)).Round(time.Microsecond)
		if b.Count*100 >= l.Count*percent {
			return over, bound
		}
		over = bound
	}
	return over, 0
}
