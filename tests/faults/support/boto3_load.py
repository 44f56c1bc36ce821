"""Reads and writes with boto3 in its standard retry mode, until the standard input ends.

Usage: boto3_load.py BUCKET ENDPOINT...
It prints a line of JSON for each call. The bucket must have an object "fixed" whose content is its name.
"""
import itertools
import json
import os
import sys
import threading
import time

import boto3
import botocore.config

PAUSE = 0.2
LARGE = os.urandom(256 * 1024)  # A follower sends this straight to the volume servers.
bucket, stopping, printing = sys.argv[1], threading.Event(), threading.Lock()


def reads(s3):
    def get():
        assert s3.get_object(Bucket=bucket, Key="fixed")["Body"].read() == b"fixed", "wrong content"

    def head():
        assert s3.head_object(Bucket=bucket, Key="fixed")["ContentLength"] == 5, "wrong size"

    def list_objects():
        assert s3.list_objects_v2(Bucket=bucket, Prefix="fixed")["KeyCount"] == 1, "wrong listing"
    return itertools.cycle((get, head, get, list_objects))


def writes(s3):
    """Writes each key once, because an attempt that failed may still take effect after its retry."""
    def put():
        s3.put_object(Bucket=bucket, Key=key, Body=key.encode())

    def put_large():
        s3.put_object(Bucket=bucket, Key=key + ".large", Body=LARGE)

    def copy():
        s3.copy_object(Bucket=bucket, Key=key + ".copy", CopySource=bucket + "/fixed")

    def delete():
        s3.delete_object(Bucket=bucket, Key=key)

    def delete_large():
        s3.delete_object(Bucket=bucket, Key=key + ".large")
    while True:
        key = os.urandom(8).hex()
        yield from (put, put_large, copy, delete, delete_large)


def run(endpoint, kind, calls):
    while not stopping.wait(PAUSE):
        call, start, error = next(calls), time.monotonic(), None
        try:
            call()
        except Exception as failure:
            error = repr(failure)
        with printing:
            print(json.dumps([endpoint, kind, call.__name__, start, time.monotonic(), error]), flush=True)


def main():
    config, threads = botocore.config.Config(retries={"mode": "standard"}), []
    for endpoint in sys.argv[2:]:
        s3 = boto3.client("s3", endpoint_url=endpoint, config=config)
        threads += [threading.Thread(target=run, args=(endpoint, calls.__name__, calls(s3)))
                    for calls in (reads, writes)]
    for thread in threads:
        thread.start()
    sys.stdin.read()
    stopping.set()


if __name__ == "__main__":
    main()
