"""put, get, cp, mv and sync move the bytes that the user means, to where the user means, or say why not."""
import os
import tempfile
from pathlib import Path
from typing import NamedTuple

from command_runner import run_command
from harness import BIN, ClusterTest

FILES = {"file": b"local", "empty": b"", "dir/inner": b"inner"}
OBJECTS = {"/docs/a": b"stored", "/docs/sub/b": b"deeper"}
# stat() reports a size for these files that is not the length of their content.
WRONGLY_SIZED_FILES = [Path("/proc/version"), Path("/sys/class/net/lo/address")]


class Row(NamedTuple):
    """A line of bash, which starts with FILES in its home directory and OBJECTS in the store.

    `changes` has all that differs afterwards. In its keys, /HOME stands for the home directory's path.
    """

    line: str
    changes: dict  # Keys begin with a slash, and files do not. None stands for a deletion.
    says: str = ""  # A part of standard error, which must otherwise be empty.
    status: int = 0


def refused(line, says, status=2):
    """Returns a row for a line that fails, and changes nothing."""
    return Row(line, changes={}, says=says, status=status)


class Spellings(ClusterTest):
    OPTIONS = {"volumes": 1, "subvolumes": 1, "volume_options": ["--sync", "none"],
               "master_options": ["--overwrite", "--sync", "none"]}

    def objects(self):
        return {key: self.cluster.get(key).body for key in self.cluster.list()["keys"]}

    def reset_store_and_make_home(self):
        """Leaves exactly OBJECTS in the store, and returns a new directory with FILES."""
        found = self.objects()
        for key in found.keys() - OBJECTS.keys():
            self.soon(lambda key=key: self.cluster.delete(key), 204)
        for key, content in OBJECTS.items() - found.items():
            self.soon(lambda key=key, content=content: self.cluster.put(key, content), 201)

        home = Path(tempfile.mkdtemp(dir=self.cluster.dir))
        (home / "dir").mkdir()
        for name, content in FILES.items():
            (home / name).write_bytes(content)
        return home

    def check_row(self, row):
        home = self.reset_store_and_make_home()
        variables = {"HOME": str(home), "LARDER_MASTER": self.cluster.url,
                     "PATH": f"{BIN}:{os.environ['PATH']}"}
        finished = run_command("bash", "-ec", row.line, cwd=home, variables=variables, exit_status=row.status)

        after = {key.replace(str(home), "/HOME"): content for key, content in self.objects().items()}
        for path in home.rglob("*"):
            if path.is_file() and not path.is_symlink():
                after[str(path.relative_to(home))] = path.read_bytes()
        expected = {name: content for name, content in (FILES | OBJECTS | row.changes).items()
                    if content is not None}
        self.assertEqual(after, expected, finished.stderr)
        self.assertIn(row.says, finished.stderr)
        # The master's advice for an empty body is meant for HTTP clients, and must not reach the user.
        self.assertNotIn("send the header", finished.stderr)
        self.assertEqual(bool(row.says), bool(finished.stderr), finished.stderr)

    def check(self, *rows):
        for row in rows:
            with self.subTest(row.line):
                self.check_row(row)

    def test_ordinary_destinations_work_without_a_warning(self):
        self.check(
            Row("larder put docs/x file", {"/docs/x": b"local"}),
            Row("larder put file file", {"/file": b"local"}),
            Row("larder put file ./file", {"/file": b"local"}),
            Row("larder put ~/file ~/file", {"/HOME/file": b"local"}),
            Row("larder put 'docs/a b+é:?#' file", {"/docs/a b+é:?#": b"local"}),
            Row("larder put ./file empty docs/", {"/docs/file": b"local", "/docs/empty": b""}),
            Row("larder put file s3://docs", {"/docs/file": b"local"}),
            Row("larder put -r ./dir/. dir", {"/dir/inner": b"inner"}),
            Row("larder sync dir/ /", {"/inner": b"inner"}),
            Row("larder sync ~/dir ~/dir/", {"/HOME/dir/inner": b"inner"}),
            Row("larder cp docs/a /new-bucket/", {"/new-bucket/a": b"stored"}),
            Row("mkdir docs; larder mv docs/a docs/x", {"/docs/a": None, "/docs/x": b"stored"}),
            Row("larder cp -r docs/sub new", {"/new/b": b"deeper"}))

    def test_mistaken_destinations_are_refused_with_advice(self):
        self.check(
            refused("larder put backups/ file", "it is a folder"),
            refused("larder put backups%2F file", "it is a folder"),
            refused("larder put s3://backups/ file", "it is a folder"),
            refused("echo x | larder put backups/", "it is a folder"),
            refused("larder put backups/ file empty", "must come last"),
            refused("larder cp docs/a backups%2F", "it is a folder"),
            refused("larder mv docs/a backups%2f", "it is a folder"),
            refused("larder put -r docs/sub/ dir/", "directory comes first", status=1),
            refused("larder sync docs/sub/ dir", "directory comes first", status=1),
            refused("larder put . file", "--raw"),
            refused("larder put - file", "standard input"),
            refused("larder put $LARDER_MASTER/docs/x file", "--master"),
            refused("larder put file $LARDER_MASTER/docs/x", "--master", status=1),
            refused("larder put file $LARDER_MASTER/docs/", "--master"),
            refused("larder get $LARDER_MASTER/docs/a", "--master", status=1),
            refused("larder put - docs/x <file", "'larder put docs/x'", status=1),
            refused("larder put - docs/ <file", "it has no name", status=1),
            refused("larder cp docs/a -", "'larder get KEY'"),
            refused("larder mv docs/a -", "'larder get KEY'"),
            refused("larder mv docs/a ./x", "'larder get'"),
            refused("larder cp file docs/", "'larder put'", status=1),
            refused("larder sync dir -", "--raw"),
            refused("larder sync dir ''", "top of the store"),
            # The shell expands these patterns to "empty file", which put takes as KEY FILE.
            refused("larder put [ef]*", "the other file's content"),
            refused("larder put ./[ef]*", "the other file's content"))

    def test_doubtful_destinations_work_with_a_warning(self):
        self.check(
            Row("larder mv docs/a ~/dir/", {"/docs/a": None, "/HOME/dir/a": b"stored"},
                says="command continues"),
            Row("larder put dir/inner file", {"/dir/inner": b"local"}, says="the other file's content"),
            Row("larder cp docs/a dir/", {"/dir/a": b"stored"}, says="'larder get'"),
            Row("larder cp docs/a a.txt", {"/a.txt": b"stored"}, says="'larder get'"),
            Row("larder sync dir ~/copy", {"/HOME/copy/inner": b"inner"}, says="'larder get'"),
            Row("larder put docs/./x file", {"/docs/./x": b"local"}, says="part of the key"),
            Row("larder put cache/http://a/b file", {"/cache/http://a/b": b"local"}, says="part of the key"),
            Row("larder put https://a.example/ file", {"/https://a.example/": b"local"},
                says="part of the key"),
            Row("larder put store1:3000/x file", {"/store1:3000/x": b"local"}, says="--master"))

    def test_a_folder_without_its_slash_is_no_name_for_an_object(self):
        # In a loop, each of these commands would replace the object of the previous one.
        reason = "a bucket or folder has that name"
        self.check(
            refused("larder put docs file", reason),
            refused("larder put docs/sub file", reason),
            refused("larder put docs/sub <file", reason),
            refused("larder put file s3://docs/sub", reason),
            refused("larder cp docs/a docs/sub", reason),
            refused("larder mv docs/a docs/sub", reason),
            refused("larder mv docs/a docs", reason),
            Row("larder put file docs/v1.2/; larder put docs/v1.2 file", {"/docs/v1.2/file": b"local"},
                says=reason, status=2),
            Row("larder put --raw docs/sub file", {"/docs/sub": b"local"}),
            Row("larder mv --raw docs/a docs/sub", {"/docs/a": None, "/docs/sub": b"stored"}))

    def test_an_object_can_be_replaced_although_a_folder_has_its_name(self):
        folder = "larder put docs/a/1 file; "
        in_folder = {"/docs/a/1": b"local"}
        self.check(
            Row(folder + "larder put docs/a file", in_folder | {"/docs/a": b"local"}),
            Row(folder + "larder cp docs/sub/b docs/a", in_folder | {"/docs/a": b"deeper"}),
            Row(folder + "larder mv docs/sub/b docs/a", in_folder, says="folder has that name", status=2))

    def test_a_name_that_is_not_utf_8_gets_no_warning(self):
        self.check(
            Row("larder put docs/%FF file; larder mv docs/%FF docs/b", {"/docs/b": b"local"}),
            Row("larder put file %FF/; larder mv %FF/file docs/b", {"/docs/b": b"local"}))

    def test_a_name_that_exists_with_its_escape_is_not_decoded(self):
        # Decoding /docs/x%41 gives /docs/xA.
        objects = "larder put docs/x%2541 file; larder put docs/xA file; "
        both_objects = {"/docs/x%41": b"local", "/docs/xA": b"local"}
        folders = "larder put file docs/x%2541/; larder put file docs/xA/; "
        both_folders = {"/docs/x%41/file": b"local", "/docs/xA/file": b"local"}
        reason = "ambiguous name"
        xargs_failed = 123
        self.check(
            Row(objects + "larder find docs/ --glob '*41' -0 | xargs -0 larder rm", both_objects,
                says=reason, status=xargs_failed),
            Row(objects + "larder rm docs/a docs/x%41", both_objects, says=reason, status=2),
            Row(objects + "larder rm --versions --yes docs/x%41", both_objects, says=reason, status=2),
            Row(objects + "larder unlink docs/x%41", both_objects, says=reason, status=2),
            Row(objects + "larder mv docs/x%41 new/", both_objects, says=reason, status=2),
            Row(folders + "larder rm -r docs/x%41", both_folders, says=reason, status=2),
            Row(folders + "larder mv -r docs/x%41/ new/", both_folders, says=reason, status=2),
            Row(objects + "larder unlink docs/x%2541; larder rm docs/x%41", {"/docs/xA": b"local"},
                says=reason, status=2))

    def test_other_names_with_escapes_are_decoded(self):
        self.check(
            Row("larder put docs/xA file; larder put docs/x%2541z file; larder rm docs/x%41",
                {"/docs/x%41z": b"local"}),
            Row("larder put docs/x%2541 file; larder ls docs/x | xargs larder rm", {}))

    def test_a_pipeline_with_raw_deletes_the_key_that_looks_encoded(self):
        # The first key is /docs/x%41. Decoding that would give /docs/xA.
        store_both = "larder put docs/x%2541 file; larder put docs/xA file"
        for search in ("find docs/ --glob '*41'", "ls docs/x%"):
            line = f"{store_both}; larder {search} -0 | xargs -0r larder rm --raw"
            self.check(Row(line, {"/docs/xA": b"local"}, says="needs --raw"))

    def test_the_advice_to_add_raw_leads_to_the_same_key(self):
        self.check(
            Row("larder put s3://new/ file || larder put --raw /new/ file", {"/new/": b"local"},
                says="write /BUCKET/KEY"),
            Row("larder put s3://docs/./x file; larder put --raw /docs/./x file", {"/docs/./x": b"local"},
                says="write /BUCKET/KEY"),
            Row("larder put docs/./a%20b file; larder put --raw 'docs/./a b' file", {"/docs/./a b": b"local"},
                says="write the characters themselves"))

    def test_odd_keys_can_be_stored_read_moved_and_deleted(self):
        for key in ("backups/", "http://store1/x", "/-", "a/../b"):
            script = f"""larder put --raw {key} file
                         larder get {key} out
                         larder mv {key} docs/x
                         larder put --raw {key} file
                         larder rm {key}"""
            self.check(Row(script, {"out": b"local", "/docs/x": b"local"}))

    def test_an_empty_object_marks_a_folder(self):
        self.check(
            Row("larder put docs/new/", {"/docs/new/": b""}),
            Row("larder put docs/new/ empty", {"/docs/new/": b""}),
            Row("larder put s3://docs/new/ /dev/null", {"/docs/new/": b""}),
            Row("larder put --raw docs/new/ /dev/null", {"/docs/new/": b""}))

    def test_a_folder_marker_replaces_no_data(self):
        self.check(Row("larder put new/; larder put new/", {"/new/": b""}),
                   Row("larder put old/; larder mv old/ new%2F", {"/new/": b""}),
                   Row("larder put --raw new/ <file; larder put --raw new/", {"/new/": b"local"},
                       says="did not replace", status=1),
                   Row("larder put --raw new/ file; false | larder put new/", {"/new/": b"local"},
                       says="did not replace", status=1))

    def test_pipes_links_and_sparse_files_are_valid_sources(self):
        self.check(
            Row("cat file | larder put docs/x /dev/stdin", {"/docs/x": b"local"}),
            Row("larder put docs/x <(cat file)", {"/docs/x": b"local"}),
            Row("{ read -n 2; larder put docs/x -; } <file", {"/docs/x": b"cal"}),
            Row("mkfifo pipe; cat file >pipe & larder put docs/x pipe", {"/docs/x": b"local"}),
            Row("ln -s file link; larder put link docs/", {"/docs/link": b"local"}),
            Row("ln -s dir link; larder sync link docs", {"/docs/inner": b"inner"}),
            Row("ln -s inner dir/link; larder sync dir docs", {"/docs/inner": b"inner"},
                says="skipped dir/link"),
            Row("truncate -s 9 holes; larder put holes docs/", {"holes": bytes(9), "/docs/holes": bytes(9)}))

    def test_unsuitable_sources_are_refused(self):
        self.check(
            refused("larder put <(cat file) docs/", "a pipe or a device", status=1),
            refused("larder put docs/a empty", "it is empty", status=1),
            refused("larder put docs/a /dev/null", "empty", status=1),
            refused("larder put docs/a", "it was empty", status=1),
            refused("larder put docs/x dir", "put -r", status=1),
            refused("larder sync file docs/", "Not a directory", status=1))

    def test_files_that_report_a_wrong_size_are_stored_completely(self):
        for path in filter(Path.exists, WRONGLY_SIZED_FILES):
            self.check(Row(f"larder put docs/x {path}", {"/docs/x": path.read_bytes()}),
                       Row(f"larder put {path} docs/", {"/docs/" + path.name: path.read_bytes()}))

    def test_get_writes_to_directories_links_and_devices(self):
        self.check(
            Row("larder get docs/a .", {"a": b"stored"}),
            Row("larder get s3://docs/a ~/dir/", {"dir/a": b"stored"}),
            Row("ln -s file link; larder get docs/a link", {"file": b"stored"}),
            Row("larder get docs/a /dev/null", {}),
            Row("larder get docs/a /dev/stdout | cat >out", {"out": b"stored"}),
            Row("larder get -r docs/sub new/dir/", {"new/dir/b": b"deeper"}))

    def test_get_without_r_neither_creates_a_directory_nor_reads_a_folder(self):
        self.check(
            refused("larder get docs/a new/", "no local directory", status=1),
            refused("larder get docs/sub dir", "needs -r", status=1))

    def test_a_file_that_the_shell_has_opened_is_not_replaced(self):
        # The file has its old content, then the object, and then the line break from echo.
        appended = {"file": b"localstored\n"}
        self.check(
            Row("{ larder get docs/a -; echo; } >>file 3>&1", appended),
            Row("{ larder get docs/a /dev/stdout; echo; } >>file 3>&1", appended),
            Row("{ larder get docs/a /dev/fd/3; echo; } >>file 3>&1", appended))
