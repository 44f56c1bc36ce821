"""The rows in which several clients change existing objects of 4 KiB, on disks with slow flushes.

They use the machine of `hard-put-eight`, whose four disks take 8 ms for a flush. Each row first writes its
objects, and then deletes, overwrites or adds a version to each of them once."""
from servers import KIB
from workload import Layout, Row, exactly

CLIENTS, MANY_CLIENTS = 8, 32
OBJECTS_PER_SECOND = 300


def change_row(name, title, job, **fields):
    return Row("hard-" + name, f"{title} 4 KiB, {job['Clients']} clients, flushes of 8 ms, one machine", "/s",
               job, layout=Layout(1, 4, slow=True), flush_ms=(8, 8), **fields)


def rows(seconds):
    count = max(2 * CLIENTS, round(OBJECTS_PER_SECOND * seconds))
    put = {"Op": "put", "Size": 4 * KIB, "Keys": count, "Clients": CLIENTS} | exactly(count)
    deleted, replaced = put | {"Name": "deleted"}, put | {"Name": "replaced"}
    versioned = put | {"Name": "versioned", "Bucket": "versions"}
    many = put | {"Name": "many", "Keys": 4 * count, "Clients": MANY_CLIENTS} | exactly(4 * count)
    return [change_row("delete-eight", "DELETE", deleted | {"Op": "delete-one"}, fill=deleted,
                       check=deleted | {"Op": "missing"}),
            change_row("delete-many", "DELETE", many | {"Op": "delete-one"}, fill=many,
                       check=many | {"Op": "missing"}),
            change_row("overwrite-eight", "overwrite of", replaced, fill=replaced,
                       check=replaced | {"Op": "get"}),
            change_row("version-eight", "new version of", versioned, before=versioned,
                       fill={"Op": "versioned-bucket", "Bucket": "versions", "Max": 1},
                       check=versioned | {"Op": "get"})]
