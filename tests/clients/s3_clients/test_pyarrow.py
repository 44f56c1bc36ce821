"""Tests pyarrow. It sends parts in chunks with a trailing CRC-64, stores folders as empty objects, and reads
ranges."""
from client_store import CA, KEY, MIB, REGION, SECRET, ClientTest, sample_files

import pyarrow  # `client_store` puts it on the path.
from pyarrow import fs, parquet


class Plain(ClientTest):
    def setUp(self):
        super().setUp()
        self.s3 = fs.S3FileSystem(
            endpoint_override=self.cluster.s3_url, access_key=KEY, secret_key=SECRET, region=REGION,
            tls_ca_file_path=CA.cert, allow_bucket_creation=True, allow_bucket_deletion=True,
            connect_timeout=60, request_timeout=60, retry_strategy=fs.AwsStandardS3RetryStrategy(1))
        self.s3.create_dir(self.bucket)

    def test_partitioned_parquet(self):
        rows = range(30000)
        table = pyarrow.table({"n": rows, "city": [("Köln", "New York", "a/b")[n % 3] for n in rows]})
        path = self.bucket + "/table"
        # The second write deletes and replaces the files of the first.
        for _ in range(2):
            parquet.write_to_dataset(table, path, ["city"], filesystem=self.s3,
                                     existing_data_behavior="delete_matching")
        self.assertTrue(parquet.read_table(path, filesystem=self.s3).sort_by("n").to_pydict() ==
                        table.to_pydict())
        some = parquet.read_table(path, filesystem=self.s3, filters=[("city", "=", "Köln"), ("n", "<", 7)])
        self.assertCountEqual(some["n"].to_pylist(), [0, 3, 6])

    def test_files_and_folders(self):
        files, top = sample_files(21 * MIB), self.bucket + "/"
        for name, data in files.items():
            with self.s3.open_output_stream(top + name) as out:
                out.write(data)
        self.expect_stored(files)

        self.s3.create_dir(top + "empty/folder")
        self.assertEqual(self.s3.get_file_info(top + "empty/folder").type, fs.FileType.Directory)

        # A large file can be moved and then read at an offset.
        large = "sizes/%d" % (21 * MIB)
        self.s3.move(top + large, top + "moved")
        files["moved"] = files.pop(large)
        with self.s3.open_input_file(top + "moved") as source:
            self.assertEqual(source.read_at(10, 10 * MIB - 5), files["moved"][10 * MIB - 5:10 * MIB + 5])

        # A recursive listing has every file with its size.
        found = self.s3.get_file_info(fs.FileSelector(self.bucket, recursive=True))
        self.assertEqual({info.path: info.size for info in found if info.is_file},
                         {top + name: len(data) for name, data in files.items()})

        self.s3.delete_dir(self.bucket)
        self.assertEqual(self.s3.get_file_info(self.bucket).type, fs.FileType.NotFound)


class Tls(Plain):
    TLS = True
