"""Fills a MinIO with old objects, and checks that another store shows clients the same times and ETags.

On a simulated machine, run it as `old_objects.py fill MINIO_URL`, and `old_objects.py compare MINIO_URL URL`.
"""
import datetime
import os
import sys
from typing import NamedTuple

import boto3
import botocore.exceptions

BUCKET = "old"
ROOT = "minio-root", "only-for-these-tests"
MIB = 1 << 20


class OldObject(NamedTuple):
    part_sizes: list
    time: str


# The newest dump does not have the last name.
OBJECTS = {
    "dumps/a": OldObject(part_sizes=[100], time="2021-03-09T23:59:59.999Z"),
    "dumps/b": OldObject(part_sizes=[100], time="2021-03-01T00:00:00.001Z"),
    "empty": OldObject(part_sizes=[0], time="2019-05-06T07:08:09.000Z"),
    "large": OldObject(part_sizes=[2 * MIB], time="2020-01-02T03:04:05.678Z"),
    "parts": OldObject(part_sizes=[5 * MIB + 1, 5 * MIB, 3], time="2022-11-12T13:14:15.161Z"),
}
RULES = {"Rules": [{"ID": "century", "Status": "Enabled", "Filter": {"Prefix": ""},
                    "Expiration": {"Days": 36500}}]}


def client(url, account=ROOT, **options):
    access_key, secret_key = account
    return boto3.client("s3", "us-east-1", endpoint_url=url, aws_access_key_id=access_key,
                        aws_secret_access_key=secret_key, **options)


def put_backdated(minio, key, sizes, time):
    """MinIO lets a client choose an object's time."""
    def add_time(request, **_):
        request.headers["X-Minio-Source-Mtime"] = time

    minio.meta.events.register("before-sign.s3", add_time)
    where = {"Bucket": BUCKET, "Key": key}
    if len(sizes) == 1:
        minio.put_object(**where, Body=os.urandom(sizes[0]))
    else:
        where["UploadId"] = minio.create_multipart_upload(**where)["UploadId"]
        parts = []
        for number, size in enumerate(sizes, 1):
            response = minio.upload_part(**where, PartNumber=number, Body=os.urandom(size))
            parts.append({"PartNumber": number, "ETag": response["ETag"]})
        minio.complete_multipart_upload(**where, MultipartUpload={"Parts": parts})
    minio.meta.events.unregister("before-sign.s3", add_time)


def fill(minio):
    minio.create_bucket(Bucket=BUCKET)
    minio.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration=RULES)
    for key, (sizes, time) in OBJECTS.items():
        put_backdated(minio, key, sizes, time)


def status_of(call, **arguments):
    try:
        return call(**arguments)["ResponseMetadata"]["HTTPStatusCode"]
    except botocore.exceptions.ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"]


def facts_of(s3, key):
    where = {"Bucket": BUCKET, "Key": key}
    head = s3.head_object(**where)
    facts = {name: head[name] for name in ("LastModified", "ETag", "ContentLength", "Expiration")}
    facts["first bytes"] = s3.get_object(**where)["Body"].read()[:16]
    for number in range(1, len(OBJECTS[key].part_sizes)):
        part = s3.head_object(**where, PartNumber=number)
        facts[f"part {number}"] = part["ContentLength"], part["PartsCount"]

    for condition in "IfModifiedSince", "IfUnmodifiedSince":
        for seconds in -2, 0, 2:
            time = head["LastModified"] + datetime.timedelta(seconds=seconds)
            facts[f"{condition} {seconds}"] = status_of(s3.head_object, **where, **{condition: time})
    for condition in "IfMatch", "IfNoneMatch":
        facts[condition] = status_of(s3.head_object, **where, **{condition: head["ETag"]})
    return facts


def observe(s3):
    """Returns what a client sees of all objects, by key and name of the fact."""
    seen = {(key, name): fact for key in OBJECTS for name, fact in facts_of(s3, key).items()}
    listings = {"list": s3.list_objects(Bucket=BUCKET)["Contents"],
                "list v2": s3.list_objects_v2(Bucket=BUCKET)["Contents"],
                "versions": s3.list_object_versions(Bucket=BUCKET)["Versions"]}
    for name, entries in listings.items():
        for entry in entries:
            seen[entry["Key"], name] = entry["LastModified"], entry["ETag"], entry["Size"]
    return seen


def differences(minio, other):
    """Returns a line for each fact that differs."""
    expected = observe(minio)
    found = observe(other)

    # The comparison would prove little if MinIO had ignored the chosen times.
    for key, old_object in OBJECTS.items():
        listed_time, _, _ = expected[key, "list"]
        assert listed_time == datetime.datetime.fromisoformat(old_object.time), f"{key} is not old"

    return [f"{fact}: {found.get(fact)} instead of {expected.get(fact)}"
            for fact in expected | found if expected.get(fact) != found.get(fact)]


if __name__ == "__main__":
    minio_client = client(sys.argv[2])
    if sys.argv[1] == "fill":
        fill(minio_client)
    else:
        reader = client(sys.argv[3], ("reader", os.environ["READER_SECRET"]))
        if lines := differences(minio_client, reader):
            sys.exit("\n".join(lines))
