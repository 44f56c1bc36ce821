"""The rows of the `larder` command. `larder put -r` of small files is compared with the load generator."""
import os
import time

import means
import rows_sync
from rows import Row

FILES, FOLDERS, JOBS = 10000, 100, 32


def put_row(b):
    if not b.wants("tool-put-r"):
        return
    top = b.folder("tool-files")
    for i in range(FILES):
        os.makedirs(f"{top}/{i % FOLDERS}", exist_ok=True)
        with open(f"{top}/{i % FOLDERS}/{i}.jpg", "wb") as f:
            f.write(os.urandom(1024))

    def put():
        began = time.monotonic()
        means.run([means.BIN + "/larder", "-m", store.url, "put", "-r", top, b.prefix()], 600)
        return FILES / (time.monotonic() - began)
    store = means.Store(b.folder("tool"), sync="full")
    try:
        store.start()
        b.puts(store.url, "1K", JOBS)  # This is the warm-up, because `after` turns off that of Bench.row().
        b.row(Row("tool-put-r", "`larder put -r` of 10,000 files of 1 KiB, 3 replicas, synced",
                  f"`larder bench`, also with {JOBS} connections", 0.5, "/s"), put,
              lambda: means.load(store.url, "put", JOBS, count=FILES, size="1K", prefix=b.prefix()),
              turns=None if b.full else 1, after=lambda: None)
    finally:
        store.stop(remove=False)


def all_rows(b):
    put_row(b)
    rows_sync.all_rows(b)
