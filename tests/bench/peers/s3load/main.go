// s3load is an S3 load generator. It reads one JSON job per line from standard input, and writes one
// result per line to standard output. Each client has its own connection.
//
// It checks every status, length and number of listed keys. It compares the content of every large body,
// and of one in 16 of the others.
package main

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"sort"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

type job struct {
	Port                 int
	AccessKey, SecretKey string
	Bucket, Op           string
	Name                 string // The name of the set of keys.
	From                 string // The set that is copied, or whose contents a GET expects.
	Size                 int    // The size of an object.
	Range                int    // The length of a ranged GET, or 0.
	Clients              int
	Keys                 int     // The number of keys that are read, listed or deleted.
	Min, Max             int     // The limits on the number of operations.
	Seconds              float64 // How long the job runs, within those limits.
	Timeout              float64 // The job fails after this many seconds.
}

// All times are in seconds.
type result struct {
	Ops      int     `json:"ops"`
	Seconds  float64 `json:"seconds"`
	P50      float64 `json:"p50"`
	P99      float64 `json:"p99"`
	Complete float64 `json:"complete,omitempty"`
	Error    string  `json:"error,omitempty"`
}

// run calls op(0), op(1) and so on from concurrent clients, and returns the latencies.
func (j *job) run(deadline time.Time, clients, least, most int, seconds float64, op func(*client, int) error) ([]float64, error) {
	var next atomic.Int64
	var failure atomic.Pointer[error]
	var all sync.WaitGroup
	times := make([][]float64, clients)
	began := time.Now()
	for n := range clients {
		all.Add(1)
		go func() {
			defer all.Done()
			c := &client{job: j, deadline: deadline, scratch: make([]byte, min(max(j.Size, 4096), 256<<10))}
			defer c.close()
			for failure.Load() == nil {
				i, at := int(next.Add(1))-1, time.Now()
				if i >= most || (i >= least && at.Sub(began).Seconds() >= seconds) {
					return
				}
				if err := op(c, i); err != nil {
					failure.CompareAndSwap(nil, &err)
					return
				}
				times[n] = append(times[n], time.Since(at).Seconds())
			}
		}()
	}
	all.Wait()
	var joined []float64
	for _, t := range times {
		joined = append(joined, t...)
	}
	if err := failure.Load(); err != nil {
		return joined, *err
	}
	return joined, nil
}

func main() {
	debug.SetGCPercent(50)
	largest, err := strconv.Atoi(os.Args[len(os.Args)-1])
	if err != nil || largest <= 0 {
		fmt.Fprintln(os.Stderr, "Usage: s3load LARGEST_OBJECT_SIZE < JOBS")
		os.Exit(2)
	}
	pool = make([]byte, largest+16<<20)
	random := rand.NewPCG(1, 2)
	for i := 0; i+8 <= len(pool); i += 8 {
		binary.LittleEndian.PutUint64(pool[i:], random.Uint64())
	}
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var j job
		var res result
		if in.Decode(&j) != nil {
			return
		}
		began := time.Now()
		times, err := j.run(began.Add(time.Duration(j.Timeout*float64(time.Second))), j.Clients, j.Min, j.Max, j.Seconds,
			func(c *client, i int) error { return c.operation(i, &res) })
		res.Ops, res.Seconds = len(times), time.Since(began).Seconds()
		if sort.Float64s(times); len(times) > 0 {
			res.P50, res.P99 = times[len(times)/2], times[len(times)*99/100]
		}
		if err != nil {
			res.Error = err.Error()
		}
		out.Encode(res)
	}
}
