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
            connect_timeout=60, request_timeout=60,
            retry_strategy=fs.AwsStandardS3RetryStrategy(max_attempts=1))
        self.s3.create_dir(self.bucket)

    def test_a_partitioned_table_is_replaced_read_and_filtered(self):
        # Each city becomes a folder, whose name needs escaping.
        table = pyarrow.table({"n": range(30000), "city": ["Köln", "New York", "a/b"] * 10000})
        path = self.bucket + "/table"

        # The second write deletes and replaces the files of the first.
        for _ in range(2):
            parquet.write_to_dataset(table, path, partition_cols=["city"], filesystem=self.s3,
                                     existing_data_behavior="delete_matching")

        all_rows = parquet.read_table(path, filesystem=self.s3).sort_by("n")
        self.assertTrue(all_rows.to_pydict() == table.to_pydict())

        filtered = parquet.read_table(path, filesystem=self.s3,
                                      filters=[("city", "=", "Köln"), ("n", "<", 7)])
        self.assertCountEqual(filtered["n"].to_pylist(), [0, 3, 6])

    def test_files_and_folders_are_written_moved_listed_and_deleted(self):
        files = sample_files(largest=21 * MIB)
        large_name = f"sizes/{21 * MIB}"
        top = self.bucket + "/"

        for name, data in files.items():
            with self.s3.open_output_stream(top + name) as stream:
                stream.write(data)
        self.expect_stored(files)

        # A folder exists even if it has no files.
        self.s3.create_dir(top + "empty/folder")
        self.assertEqual(self.s3.get_file_info(top + "empty/folder").type, fs.FileType.Directory)

        # A large file can be moved and then read at an offset.
        self.s3.move(top + large_name, top + "moved")
        files["moved"] = files.pop(large_name)
        offset = 10 * MIB - 5
        with self.s3.open_input_file(top + "moved") as source:
            self.assertEqual(source.read_at(nbytes=10, offset=offset), files["moved"][offset:offset + 10])

        # A recursive listing has every file with its size.
        listing = self.s3.get_file_info(fs.FileSelector(self.bucket, recursive=True))
        listed_sizes = {info.path: info.size for info in listing if info.is_file}
        self.assertEqual(listed_sizes, {top + name: len(data) for name, data in files.items()})

        # Deleting the top folder deletes the bucket with all that it contains.
        self.s3.delete_dir(self.bucket)
        self.assertEqual(self.s3.get_file_info(self.bucket).type, fs.FileType.NotFound)


class Tls(Plain):
    TLS = True
