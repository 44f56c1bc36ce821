"""Uses the store through boto3, AWS's SDK for Python. test_sdks.py describes the steps."""
import filecmp
import http.client
import pathlib
import sys
from urllib.parse import urlsplit

import boto3

BUCKET, ODD = "bucket", "odd/a b+c%20&ü"
SMALL = pathlib.Path("small").read_bytes()


def read(s3, key, **options):
    return s3.get_object(Bucket=BUCKET, Key=key, **options)["Body"].read()


def objects(s3):
    metadata = {"colour": "blue"}
    s3.create_bucket(Bucket=BUCKET)
    with open("small", "rb") as file:
        s3.put_object(Bucket=BUCKET, Key="small", Body=file, ContentType="text/x-test", Metadata=metadata)
    s3.put_object(Bucket=BUCKET, Key="empty")
    head = s3.head_object(Bucket=BUCKET, Key="small")
    assert (head["ContentLength"], head["Metadata"]) == (len(SMALL), metadata), head
    assert read(s3, "small") == SMALL
    assert read(s3, "empty") == b""
    assert read(s3, "small", Range="bytes=10-19") == SMALL[10:20]


def copies_and_listings(s3):
    for source, key in ("small", ODD), (ODD, "copy"):
        s3.copy_object(Bucket=BUCKET, Key=key, CopySource={"Bucket": BUCKET, "Key": source})
    listed = []
    for page in s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Delimiter="/", MaxKeys=2):
        listed += [entry["Key"] for entry in page.get("Contents", [])]
        listed += [entry["Prefix"] for entry in page.get("CommonPrefixes", [])]
    assert listed == ["copy", "empty", "small", "odd/"], listed
    assert s3.list_objects_v2(Bucket=BUCKET, Prefix="odd/")["Contents"][0]["Key"] == ODD


def deletes(s3):
    for key in "gone/1", "gone/2":
        s3.put_object(Bucket=BUCKET, Key=key, Body=b"gone")
    s3.delete_object(Bucket=BUCKET, Key="gone/1")
    s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": "gone/2"}]})
    try:
        read(s3, "gone/1")
    except s3.exceptions.NoSuchKey:
        return
    raise AssertionError("a deleted object can be read")


def fetch(method, url, body=None):
    """urllib would add a Content-Type, which the URL's signature does not allow."""
    url = urlsplit(url)
    connect = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
    connection = connect(url.netloc)
    connection.request(method, f"{url.path}?{url.query}", body)
    response = connection.getresponse()
    assert response.status == 200, response.read()
    return response.read()


def presigned_urls(s3):
    target = {"Bucket": BUCKET, "Key": "presigned"}
    fetch("PUT", s3.generate_presigned_url("put_object", target), SMALL)
    assert fetch("GET", s3.generate_presigned_url("get_object", target)) == SMALL


def transfers(s3):
    s3.upload_file("large", BUCKET, "large")
    s3.copy({"Bucket": BUCKET, "Key": "large"}, BUCKET, "large-copy", {"AnnotationDirective": "COPY"})
    for key in "large", "small":
        s3.download_file(BUCKET, key, key + ".downloaded")
        assert filecmp.cmp(key + ".downloaded", key, shallow=False), key


def keyed_transfers(s3, key, key_md5):
    """boto3's transfer manager accepts a condition only for the source of a copy."""
    keyed = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": key, "SSECustomerKeyMD5": key_md5}
    source = {"Bucket": BUCKET, "Key": "keyed"}
    s3.upload_file("large", BUCKET, "keyed", keyed)
    s3.download_file(BUCKET, "keyed", "downloaded", keyed)
    assert filecmp.cmp("downloaded", "large", shallow=False)

    both_keys = keyed | {"CopySource" + name: value for name, value in keyed.items()}
    etag = s3.head_object(**source, **keyed)["ETag"]
    s3.copy(source, BUCKET, "keyed-copy", both_keys | {"CopySourceIfMatch": etag})
    try:
        s3.copy(source, BUCKET, "keyed-copy", both_keys | {"CopySourceIfMatch": '"0"'})
    except s3.exceptions.ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 412, error
        return
    raise AssertionError("the condition was ignored")


def encrypted_transfers(s3):
    for key in "small", "large":
        s3.upload_file(key, BUCKET, key, {"ServerSideEncryption": "AES256"})
        s3.download_file(BUCKET, key, "downloaded")
        assert filecmp.cmp("downloaded", key, shallow=False), key


def main(endpoint, region, access_key, secret_key, *encryption):
    s3 = boto3.client("s3", endpoint_url=endpoint, region_name=region, aws_access_key_id=access_key,
                      aws_secret_access_key=secret_key)
    if encryption == ("AES256",):
        encrypted_transfers(s3)
        return
    if encryption:
        keyed_transfers(s3, *encryption)
        return

    objects(s3)
    copies_and_listings(s3)
    deletes(s3)
    presigned_urls(s3)
    transfers(s3)


if __name__ == "__main__":
    main(*sys.argv[1:])
