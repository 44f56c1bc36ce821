// s3load is an S3 load generator. It reads one JSON job per line from standard input, and writes one
// result per line to standard output. Operations go to the job's hosts in turn, and each client has its
// own connection to each host.
//
// It checks every status, length and number of listed keys. It compares the content of every large body,
// and of one in 16 of the others.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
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
	Hosts                []string
	Port                 int
	CA                   string // The file with the certificate to trust, or empty for HTTP without TLS.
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
	Rate                 float64 // The operations per second, at random times, or 0 for no limit.
	Beside               *job    // A job that runs at the same time, and ends when this one does.
	tls                  *tls.Config
	stopped              atomic.Bool
}

// All times are in seconds.
type result struct {
	Ops      int     `json:"ops"`
	Seconds  float64 `json:"seconds"`
	P50      float64 `json:"p50"`
	P99      float64 `json:"p99"`
	Complete float64 `json:"complete,omitempty"`
	Beside   *result `json:"beside,omitempty"`
	Error    string  `json:"error,omitempty"`
}

func duration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

func (j *job) newClients(deadline time.Time, count int) []*client {
	clients := make([]*client, count)
	for n := range clients {
		clients[n] = &client{job: j, deadline: deadline, conns: make([]connection, len(j.Hosts)),
			scratch: make([]byte, min(max(j.Size, 4096), 256<<10))}
	}
	return clients
}

func closeAll(clients []*client) {
	for _, c := range clients {
		c.close()
	}
}

// run calls op(0), op(1) and so on from concurrent clients, and returns the latencies.
func run(clients []*client, least, most int, seconds float64, op func(*client, int) error) ([]float64, error) {
	var next atomic.Int64
	var failure atomic.Pointer[error]
	var all sync.WaitGroup
	times := make([][]float64, len(clients))
	began := time.Now()
	for n, c := range clients {
		all.Go(func() {
			for failure.Load() == nil && !c.stopped.Load() {
				i, at := int(next.Add(1))-1, time.Now()
				if i >= most || (i >= least && at.Sub(began).Seconds() >= seconds) {
					return
				}
				if c.Rate > 0 {
					time.Sleep(time.Until(began.Add(duration((float64(i) + rand.Float64()) / c.Rate))))
					at = time.Now()
				}
				c.host = i % len(c.Hosts)
				if err := op(c, i); err != nil {
					failure.CompareAndSwap(nil, &err)
					return
				}
				times[n] = append(times[n], time.Since(at).Seconds())
			}
		})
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

// connect returns the job's clients, which the caller must close even after an error.
func (j *job) connect() ([]*client, error) {
	if j.CA != "" {
		pem, err := os.ReadFile(j.CA)
		if err != nil {
			return nil, err
		}
		j.tls = &tls.Config{RootCAs: x509.NewCertPool()}
		j.tls.RootCAs.AppendCertsFromPEM(pem)
	}
	clients := j.newClients(time.Now().Add(duration(j.Timeout)), j.Clients)
	for _, c := range clients {
		for c.host = range j.Hosts {
			if _, err := c.connect(); err != nil {
				return clients, err
			}
		}
	}
	return clients, nil
}

func (j *job) perform(clients []*client, res *result) error {
	began := time.Now()
	times, err := run(clients, j.Min, j.Max, j.Seconds, func(c *client, i int) error { return c.operation(i, res) })
	res.Ops, res.Seconds = len(times), time.Since(began).Seconds()
	if sort.Float64s(times); len(times) > 0 {
		res.P50, res.P99 = times[len(times)/2], times[len(times)*99/100]
	}
	return err
}

// measure opens all connections first, because their handshakes would distort a short job.
func (j *job) measure(res *result) error {
	clients, err := j.connect()
	defer closeAll(clients)
	if err != nil {
		return err
	}
	if j.Beside == nil {
		return j.perform(clients, res)
	}
	others, err := j.Beside.connect()
	defer closeAll(others)
	if err != nil {
		return err
	}
	res.Beside = &result{}
	ended := make(chan error)
	go func() { ended <- j.Beside.perform(others, res.Beside) }()
	err = j.perform(clients, res)
	j.Beside.stopped.Store(true)
	return errors.Join(err, <-ended)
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
		if err := j.measure(&res); err != nil {
			res.Error = err.Error()
		}
		out.Encode(res)
	}
}
