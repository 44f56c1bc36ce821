// Uses the store through AWS's SDK for Go v2. test_sdks.py describes the steps.
package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/url"
	"os"
	"reflect"

	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

const odd = "odd/a b+c%20&ü"

var (
	ctx    = context.Background()
	bucket = to("bucket")
	small  = must(os.ReadFile("small"))
)

func to[T any](value T) *T { return &value }

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func expect(what string, actual, expected any) {
	if !reflect.DeepEqual(actual, expected) {
		log.Panicf("%s is wrong", what)
	}
}

func read(client *s3.Client, key string, byteRange *string) []byte {
	object := must(client.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: &key, Range: byteRange}))
	defer object.Body.Close()
	return must(io.ReadAll(object.Body))
}

func objects(client *s3.Client) {
	metadata := map[string]string{"colour": "blue"}
	must(client.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket}))
	must(client.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: to("small"),
		Body: must(os.Open("small")), ContentType: to("text/x-test"), Metadata: metadata}))
	must(client.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: to("empty")}))
	head := must(client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: bucket, Key: to("small")}))
	expect("the size", *head.ContentLength, int64(len(small)))
	expect("the metadata", head.Metadata, metadata)
	expect("small", read(client, "small", nil), small)
	expect("empty", read(client, "empty", nil), []byte{})
	expect("the range", read(client, "small", to("bytes=10-19")), small[10:20])
}

func copiesAndListings(client *s3.Client) {
	for _, names := range [][2]string{{"small", odd}, {odd, "copy"}} {
		source := *bucket + "/" + url.PathEscape(names[0])
		must(client.CopyObject(ctx, &s3.CopyObjectInput{Bucket: bucket, Key: &names[1], CopySource: &source}))
	}
	var listed []string
	pages := s3.NewListObjectsV2Paginator(client,
		&s3.ListObjectsV2Input{Bucket: bucket, Delimiter: to("/"), MaxKeys: to(int32(2))})
	for pages.HasMorePages() {
		page := must(pages.NextPage(ctx))
		for _, object := range page.Contents {
			listed = append(listed, *object.Key)
		}
		for _, prefix := range page.CommonPrefixes {
			listed = append(listed, *prefix.Prefix)
		}
	}
	expect("the listing", listed, []string{"copy", "empty", "small", "odd/"})
	page := must(client.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: bucket, Prefix: to("odd/")}))
	expect("the odd key", *page.Contents[0].Key, odd)
}

func deletes(client *s3.Client) {
	for _, key := range []string{"gone/1", "gone/2"} {
		body := bytes.NewReader([]byte("gone"))
		must(client.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: &key, Body: body}))
	}
	must(client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: bucket, Key: to("gone/1")}))
	must(client.DeleteObjects(ctx, &s3.DeleteObjectsInput{Bucket: bucket,
		Delete: &types.Delete{Objects: []types.ObjectIdentifier{{Key: to("gone/2")}}}}))
	_, err := client.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: to("gone/1")})
	expect("the error for a deleted object", errors.As(err, new(*types.NoSuchKey)), true)
}

func presignedURLs(client *s3.Client) {
	presigner := s3.NewPresignClient(client)
	put := must(presigner.PresignPutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: to("presigned")}))
	upload := must(http.NewRequest("PUT", put.URL, bytes.NewReader(small)))
	expect("the presigned PUT", must(http.DefaultClient.Do(upload)).StatusCode, 200)
	get := must(presigner.PresignGetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: to("presigned")}))
	download := must(http.NewRequest("GET", get.URL, nil))
	download.Header = get.SignedHeader
	expect("the presigned GET", must(io.ReadAll(must(http.DefaultClient.Do(download)).Body)), small)
}

func transfers(client *s3.Client) {
	manager := transfermanager.New(client)
	must(manager.UploadObject(ctx,
		&transfermanager.UploadObjectInput{Bucket: bucket, Key: to("large"), Body: must(os.Open("large"))}))
	for _, key := range []string{"large", "small"} {
		file := must(os.Create(key + ".downloaded"))
		must(manager.DownloadObject(ctx,
			&transfermanager.DownloadObjectInput{Bucket: bucket, Key: &key, WriterAt: file}))
		expect("the download of "+key, must(os.ReadFile(file.Name())), must(os.ReadFile(key)))
	}
}

func keyedTransfers(client *s3.Client, key, md5 *string) {
	manager := transfermanager.New(client)
	upload := func(ifMatch, ifNoneMatch *string) (*transfermanager.UploadObjectOutput, error) {
		return manager.UploadObject(ctx, &transfermanager.UploadObjectInput{Bucket: bucket, Key: to("keyed"),
			Body: must(os.Open("large")), IfMatch: ifMatch, IfNoneMatch: ifNoneMatch,
			SSECustomerAlgorithm: to("AES256"), SSECustomerKey: key, SSECustomerKeyMD5: md5})
	}

	etag := must(upload(nil, to("*"))).ETag
	_, err := upload(nil, to("*"))
	var refusal interface{ HTTPStatusCode() int }
	expect("the second upload", errors.As(err, &refusal) && refusal.HTTPStatusCode() == 412, true)
	etag = must(upload(etag, nil)).ETag

	file := must(os.Create("downloaded"))
	must(manager.DownloadObject(ctx, &transfermanager.DownloadObjectInput{Bucket: bucket, Key: to("keyed"),
		WriterAt: file, IfMatch: etag,
		SSECustomerAlgorithm: to("AES256"), SSECustomerKey: key, SSECustomerKeyMD5: md5}))
	expect("the download", must(os.ReadFile(file.Name())), must(os.ReadFile("large")))
}

func encryptedTransfers(client *s3.Client) {
	manager := transfermanager.New(client)
	for _, key := range []string{"small", "large"} {
		must(manager.UploadObject(ctx, &transfermanager.UploadObjectInput{Bucket: bucket, Key: &key,
			Body: must(os.Open(key)), ServerSideEncryption: "AES256"}))
		expect("the download of "+key, read(client, key, nil), must(os.ReadFile(key)))
	}
}

func main() {
	endpoint, region, accessKey, secretKey := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	client := s3.NewFromConfig(must(config.LoadDefaultConfig(ctx,
		config.WithBaseEndpoint(endpoint), config.WithRegion(region),
		config.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(accessKey, secretKey, "")))))
	if len(os.Args) == 6 {
		encryptedTransfers(client)
		return
	}
	if len(os.Args) > 6 {
		keyedTransfers(client, &os.Args[5], &os.Args[6])
		return
	}

	objects(client)
	copiesAndListings(client)
	deletes(client)
	presignedURLs(client)
	transfers(client)
}
