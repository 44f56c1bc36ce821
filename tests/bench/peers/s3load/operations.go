// This file has the operations that a job can run, and the keys and contents of their objects.

package main

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"time"
)

const (
	partSize = 8 << 20
	prefixes = 100
)

// pool holds random bytes.
var pool []byte

// key returns key i of a set. Keys beyond j.Keys get another prefix, so that lists have the same length
// in every store, however fast it writes.
func (j *job) key(name string, i int) string {
	if i >= j.Keys {
		name = "more-" + name
	}
	return fmt.Sprintf("%s/%02d/%07d", name, i%prefixes, i)
}

// content returns the bytes of an object. They are a window into the pool at an offset that depends on
// the key, so a store cannot compress objects and is unlikely to find duplicate blocks.
func content(key string, size int) []byte {
	sum := md5.Sum([]byte(key))
	at := binary.LittleEndian.Uint64(sum[:]) % uint64(len(pool)-size)
	return pool[at : at+uint64(size)]
}

func (c *client) multipart(key string, res *result) error {
	body := content(key, c.Size)
	if err := c.expectCount(&request{method: "POST", key: key, query: "uploads=", status: 200}, "<UploadId>", 1); err != nil {
		return err
	}
	_, id, _ := strings.Cut(c.text.String(), "<UploadId>")
	id, _, _ = strings.Cut(id, "<")
	upload := "uploadId=" + url.QueryEscape(id)
	tags := make([]string, (len(body)+partSize-1)/partSize)
	senders := c.newClients(c.deadline, 8)
	defer closeAll(senders)
	_, err := run(senders, len(tags), len(tags), 0, func(c *client, i int) error {
		got, err := c.do(&request{method: "PUT", key: key, query: fmt.Sprintf("partNumber=%d&%s", i+1, upload),
			body: body[i*partSize : min((i+1)*partSize, len(body))], status: 200})
		if err == nil {
			tags[i] = fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, got.Header.Get("ETag"))
		}
		return err
	})
	if err != nil {
		return err
	}
	began := time.Now()
	err = c.expectCount(&request{method: "POST", key: key, query: upload, status: 200,
		body: []byte("<CompleteMultipartUpload>" + strings.Join(tags, "") + "</CompleteMultipartUpload>")}, "</CompleteMultipartUploadResult>", 1)
	res.Complete = time.Since(began).Seconds()
	return err
}

func contentMD5(body []byte) string {
	sum := md5.Sum(body)
	return "Content-MD5: " + base64.StdEncoding.EncodeToString(sum[:]) + "\r\n"
}

func (c *client) createVersionedBucket() error {
	if _, err := c.do(&request{method: "PUT", status: 200}); err != nil {
		return err
	}
	doc := []byte("<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	_, err := c.do(&request{method: "PUT", query: "versioning=", body: doc, status: 200, extra: contentMD5(doc)})
	return err
}

func (c *client) operation(i int, res *result) (err error) {
	switch c.Op {
	case "bucket":
		_, err = c.do(&request{method: "PUT", status: 200})
	case "versioned-bucket":
		err = c.createVersionedBucket()
	case "put":
		key := c.key(c.Name, i)
		_, err = c.do(&request{method: "PUT", key: key, body: content(key, c.Size), status: 200})
	case "get", "head":
		n, from := rand.IntN(c.Keys), c.Name
		if c.Max == c.Keys { // Such a job reads each object once.
			n = i
		}
		if c.From != "" {
			from = c.From
		}
		r := request{method: strings.ToUpper(c.Op), key: c.key(c.Name, n), status: 200,
			expect: content(c.key(from, n), c.Size), compare: i%16 == 0 || c.Size > partSize}
		if c.Range > 0 {
			at := rand.IntN(c.Size - c.Range)
			r.extra = fmt.Sprintf("Range: bytes=%d-%d\r\n", at, at+c.Range-1)
			r.status, r.expect, r.compare = 206, r.expect[at:at+c.Range], i%16 == 0
		}
		_, err = c.do(&r)
	case "multipart":
		err = c.multipart(c.key(c.Name, i), res)
	case "copy":
		err = c.expectCount(&request{method: "PUT", key: c.key(c.Name, i), status: 200,
			copySource: "/" + c.Bucket + "/" + c.key(c.From, 0)}, "</CopyObjectResult>", 1)
	case "list":
		err = c.expectCount(&request{method: "GET", query: "list-type=2&max-keys=1000&prefix=" + c.Name + "%2F", status: 200},
			"<Key>", min(c.Keys, 1000))
	case "prefixes":
		err = c.expectCount(&request{method: "GET", query: "delimiter=%2F&list-type=2&prefix=" + c.Name + "%2F", status: 200},
			"<CommonPrefixes>", min(c.Keys, prefixes))
	case "delete":
		doc, last := []byte("<Delete>"), min((i+1)*1000, c.Keys)
		for n := i * 1000; n < last; n++ {
			doc = append(doc, "<Object><Key>"+c.key(c.Name, n)+"</Key></Object>"...)
		}
		doc = append(doc, "</Delete>"...)
		err = c.expectCount(&request{method: "POST", query: "delete=", body: doc, status: 200,
			extra: contentMD5(doc)}, "<Deleted>", last-i*1000)
	case "delete-one":
		_, err = c.do(&request{method: "DELETE", key: c.key(c.Name, i), status: 204})
	case "missing":
		_, err = c.do(&request{method: "HEAD", key: c.key(c.Name, rand.IntN(c.Keys)), status: 404})
	default:
		err = fmt.Errorf("no such operation: %s", c.Op)
	}
	return err
}
