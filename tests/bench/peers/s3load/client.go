// This file is the S3 client: path-style requests, signed with SigV4 and UNSIGNED-PAYLOAD.

package main

import (
	"bufio"
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const region = "us-east-1"

// A connection that has been idle for longer is replaced, because the server may be about to close it.
const idleLimit = 5 * time.Second

type connection struct {
	conn net.Conn
	in   *bufio.Reader
	used time.Time
}

type client struct {
	*job
	deadline time.Time
	conns    []connection // One for each of the job's hosts.
	host     int          // The index of the host that gets the next request.
	day      string
	signing  []byte
	scratch  []byte
	text     bytes.Buffer
}

type request struct {
	method, key, query string // The query must be in canonical form.
	copySource, extra  string
	body               []byte
	status             int
	expect             []byte // The expected body. If it is nil, the body is kept in client.text.
	compare            bool
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// signedHeaders returns the request line and the headers.
func (c *client) signedHeaders(r *request) []byte {
	now := time.Now().UTC().Format("20060102T150405Z")
	if c.day != now[:8] {
		c.day = now[:8]
		c.signing = mac(mac(mac(mac([]byte("AWS4"+c.SecretKey), c.day), region), "s3"), "aws4_request")
	}
	path := "/" + c.Bucket
	if r.key != "" {
		path += "/" + r.key
	}
	headers := "host:" + c.address() + "\nx-amz-content-sha256:UNSIGNED-PAYLOAD\n"
	names := "host;x-amz-content-sha256;x-amz-date"
	if r.copySource != "" {
		headers += "x-amz-copy-source:" + r.copySource + "\n"
		names = "host;x-amz-content-sha256;x-amz-copy-source;x-amz-date"
	}
	headers += "x-amz-date:" + now + "\n"
	sum := sha256.Sum256([]byte(r.method + "\n" + path + "\n" + r.query + "\n" + headers + "\n" + names + "\nUNSIGNED-PAYLOAD"))
	scope := c.day + "/" + region + "/s3/aws4_request"
	signature := mac(c.signing, "AWS4-HMAC-SHA256\n"+now+"\n"+scope+"\n"+hex.EncodeToString(sum[:]))
	if r.query != "" {
		path += "?" + r.query
	}
	extra := r.extra
	if r.method == "PUT" || r.method == "POST" {
		extra += "Content-Length: " + strconv.Itoa(len(r.body)) + "\r\n"
	}
	return []byte(r.method + " " + path + " HTTP/1.1\r\n" + strings.ReplaceAll(headers, "\n", "\r\n") + extra +
		"Authorization: AWS4-HMAC-SHA256 Credential=" + c.AccessKey + "/" + scope + ", SignedHeaders=" + names +
		", Signature=" + hex.EncodeToString(signature) + "\r\n\r\n")
}

func (c *client) address() string { return c.Hosts[c.host] + ":" + strconv.Itoa(c.Port) }

func (c *connection) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

func (c *client) close() {
	for i := range c.conns {
		c.conns[i].close()
	}
}

// connect returns an open connection to the current host.
func (c *client) connect() (link *connection, err error) {
	link = &c.conns[c.host]
	if link.conn != nil && time.Since(link.used) < idleLimit {
		return link, nil
	}
	link.close()
	var conn net.Conn
	dialer := &net.Dialer{Deadline: c.deadline}
	if c.tls != nil {
		conn, err = tls.DialWithDialer(dialer, "tcp", c.address(), c.tls)
	} else {
		conn, err = dialer.Dial("tcp", c.address())
	}
	if err != nil {
		return nil, err
	}
	*link = connection{conn, bufio.NewReaderSize(conn, 16<<10), time.Now()}
	return link, conn.SetDeadline(c.deadline)
}

// do sends a request and checks the response. It never retries, so any failure fails the job.
func (c *client) do(r *request) (res *http.Response, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s /%s?%s: %w", r.method, r.key, r.query, err)
		}
	}()
	link, err := c.connect()
	if err != nil {
		return nil, err
	}
	defer func() { link.used = time.Now() }()
	out := net.Buffers{c.signedHeaders(r), r.body}
	if _, err = out.WriteTo(link.conn); err != nil {
		return nil, err
	}
	if res, err = http.ReadResponse(link.in, &http.Request{Method: r.method}); err != nil {
		return nil, err
	}
	if res.Close {
		defer link.close()
	}
	if res.StatusCode != r.status || r.expect == nil {
		c.text.Reset()
		if _, err = c.text.ReadFrom(res.Body); err == nil && (res.StatusCode != r.status || c.count("<Error>") > 0) {
			err = fmt.Errorf("status %d: %.300s", res.StatusCode, c.text.Bytes())
		}
		return res, err
	}
	if res.ContentLength != int64(len(r.expect)) {
		return nil, fmt.Errorf("the length is %d instead of %d", res.ContentLength, len(r.expect))
	}
	for rest := r.expect; len(rest) > 0 && r.method != "HEAD"; {
		n, err := res.Body.Read(c.scratch)
		if r.compare && !bytes.Equal(c.scratch[:n], rest[:n]) {
			return nil, fmt.Errorf("the body has the wrong content")
		}
		if rest = rest[n:]; err != nil && (err != io.EOF || len(rest) > 0) {
			return nil, err
		}
	}
	return res, nil
}

func (c *client) count(text string) int { return bytes.Count(c.text.Bytes(), []byte(text)) }

// expectCount sends a request and checks that the response contains text exactly want times.
func (c *client) expectCount(r *request, text string, want int) error {
	_, err := c.do(r)
	if err == nil && c.count(text) != want {
		err = fmt.Errorf("%s: the response has %s %d times instead of %d", r.query, text, c.count(text), want)
	}
	return err
}
