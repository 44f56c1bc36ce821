"""Rows for the S3 endpoint. Its requests are signed, as they are in practice. The requests that it is
compared with are not signed."""
import os
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor

import means
from means import MIB, Failed, fetch, load
from rows import Row

KEYS = 1000000
SIGNED = {"LARDER_ACCESS_KEY": "bench", "LARDER_SECRET_KEY": "a-secret-of-the-bench"}


def new_store(b, name, sync):
    return enable_s3(means.Store(b.folder(name), sync=sync))


def enable_s3(store):
    """Adds an S3 endpoint to a store that has not been started yet."""
    credentials, port = os.path.join(store.dir, "credentials"), means.free_port()
    with open(credentials, "w") as f:
        f.write(" ".join(SIGNED.values()) + " admin\nanonymous - admin\n")
    store.master.argv += ["--s3", str(port), "--credentials", credentials]
    store.s3 = f"http://127.0.0.1:{port}"
    return store


def ask(method, url, body=None):
    answer = fetch(method, url, body, timeout=600)
    if answer.status >= 300:
        raise Failed(f"{method} {url}: {answer!r}")
    return answer


def get_row(b, store):
    if not b.wants("s3-get"):
        return
    row = Row("s3-get", "GET 1 MiB through S3, 16 connections",
              "nginx `proxy_pass` to the same volumes", 0.8, "/s")
    if b.no_nginx():
        b.row(row, need=b.no_nginx())
        return
    options = {"prefix": "/bench/read/", "size": "1M", "keys": 64}
    for url in (store.url, *[v.url for v in store.volumes]):
        load(url, "put", 4, **options)
    proxy = means.Nginx(b.folder("proxy"), [v.address for v in store.volumes]).start()
    try:
        b.row(row, lambda: load(store.s3, "get", 16, b.seconds, env=SIGNED, check="none", **options),
              lambda: load(proxy.url, "get", 16, b.seconds, check="none", **options))
    finally:
        proxy.stop()


def put_rows(b, store):
    for size, clients in (("1K", 64), ("1M", 16)):
        b.row(Row("s3-put-" + size, f"PUT {size}iB through S3, {clients} connections, synced",
                  "the plain API", 0.85, "/s"),
              lambda s=size, c=clients: load(store.s3, "put", c, b.seconds, env=SIGNED, size=s,
                                             prefix="/bench" + b.prefix()),
              lambda s=size, c=clients: b.puts(store.url, s, c), need=b.space(6))


def parts_row(b, store):
    """Uploads parts as the aws command does: 8 MiB each, and ten at a time."""
    count = 128 if b.full else 32
    part, url = os.urandom(8 * MIB), store.s3 + "/bench/parts"

    def in_parts():
        began = time.monotonic()
        upload = re.search(r"<UploadId>(\w+)", ask("POST", url + "?uploads").body.decode())[1]

        def send(number):
            tag = ask("PUT", f"{url}?partNumber={number}&uploadId={upload}", part).headers["etag"]
            return f"<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>"
        with ThreadPoolExecutor(10) as pool:
            parts = "".join(pool.map(send, range(1, count + 1)))
        ask("POST", f"{url}?uploadId={upload}",
            f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode())
        rate = count * len(part) / 1e6 / (time.monotonic() - began)
        ask("DELETE", url)
        means.poll("the parts are removed", 120, lambda: b"/admin/s3/p" not in ask(
            "GET", store.url + "/admin/keys?limit=2").body)
        return rate

    def whole():
        return load(store.s3, "put", 1, count=1, size=f"{8 * count}M", prefix="/bench/whole/",
                    check="none", timeout="600s")["mb_per_second"]
    b.row(Row("s3-parts", f"{8 * count} MiB in parts, 3 replicas, synced", "in one piece", 1.0,
              "MB/s"), in_parts, whole, need=b.space(count / 16),
          after=lambda: ask("DELETE", store.s3 + "/bench/whole/0000000000"))


def versions_row(b, store):
    def writes():
        metrics = ask("GET", store.url + "/admin/metrics").body
        return int(re.search(rb"^larder_index_writes_total (\d+)", metrics, re.MULTILINE)[1])

    def delete(names):
        versions = [(name, ask("PUT", f"{bucket}/{name}", b"x").headers["x-amz-version-id"])
                    for name in names]
        objects = "".join(f"<Object><Key>{name}</Key><VersionId>{version}</VersionId></Object>"
                          for name, version in reversed(versions))
        before = writes()
        response = ask("POST", bucket + "?delete", f"<Delete>{objects}</Delete>".encode())
        if b"<Error>" in response.body:
            raise Failed(f"DeleteObjects: {response!r}")
        return writes() - before
    if not b.wants("s3-versions"):
        return
    bucket = store.s3 + "/versions"
    ask("PUT", bucket)
    means.poll("versioning is enabled", 30, lambda: fetch(
        "PUT", bucket + "?versioning",
        b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>").status == 200)
    b.row(Row("s3-versions", "index writes to delete 1,000 versions of one key", "of 1,000 keys", 3.0,
              "writes", "ratio most"), lambda: delete(["k"] * 1000), lambda: delete(range(1000)), turns=3)


def list_row(b):
    def pages():
        times = []
        for _ in range(200):
            after = random.randrange(KEYS - 1001)
            began = time.monotonic()
            page = client.request("GET", f"{store.s3}/bench?list-type=2&encoding-type=url"
                                         f"&start-after={after:010}")
            times.append(1000 * (time.monotonic() - began))
            if page.body.count(b"<Size>") != 1000:
                raise Failed(f"no page of 1,000 keys: {page!r}")
        return sorted(times)[-2]
    store, client = new_store(b, "s3-index", "none"), means.http11.Client()
    try:
        store.fill(KEYS)
        store.start()
        b.row(Row("s3-list", "S3's list, a page of 1,000 anywhere in 1 million keys, 99th percentile",
                  "", 5.0, "ms", "most"), pages)
    finally:
        client.close()
        store.stop()


def all_rows(b):
    if b.wants("s3-list"):
        list_row(b)
    if not b.wants("s3-get", "s3-put-1K", "s3-put-1M", "s3-parts", "s3-memory", "s3-versions"):
        return
    store = new_store(b, "s3", "full")
    try:
        store.start()
        before = {server: server.peak_memory() for server in (store.master, *store.volumes)}
        ask("PUT", store.s3 + "/bench")
        for part in (get_row, parts_row, put_rows):
            part(b, store)
        b.row(Row("s3-memory", "memory that all that has added to any process", "", 48.0, "MiB",
                  "most"), lambda: max(s.peak_memory() - was for s, was in before.items()) / MIB,
              turns=1)
        versions_row(b, store)
    finally:
        store.stop(remove=False)
