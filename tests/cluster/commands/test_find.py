"""`larder find` agrees with find(1) and `larder ls`, obeys permissions, and reports a partial search."""
import json
import os
import random
import shutil
import time
from pathlib import Path
from typing import NamedTuple

from access import Secret, file_with
from command_runner import run_command
from console import Console
from console_user import User, text_of
from harness import ClusterTest, fetch, seed
from listing_master import ListingMaster
from s3 import endpoint_of, with_endpoint
from shards import ShardsTest, owner

NO_NOTE = "^$"  # This pattern matches only an empty standard error.
DECOMPOSED_CAFE = "/docs/z/Cafe%CC%81%201"  # This is how the commands print "/docs/z/Cafe\u0301 1".


class Search(NamedTuple):
    """The same search of a folder, for larder and for find(1)."""

    folder: str
    larder_args: list
    find_args: list


def found(store, *args):
    """Returns the lines that `larder find` prints."""
    return store.run_larder("find", *args).stdout.splitlines()


def find_error(store, *args, exit_status):
    """Returns the message of a `larder find` that must fail, and print no result."""
    refusal = store.run_larder("find", *args, exit_status=exit_status)
    assert not refusal.stdout, refusal
    return refusal.stderr


def copy_real_files(rng, top, count):
    """Copies a sample of the small files in /usr/share, and returns their sizes by name."""
    listing = run_command("find", "/usr/share", "-maxdepth", "4", "-type", "f", "-readable", "-size", "-20k",
                          "-printf", "%P\\n", exit_status=(0, 1))  # A folder may be unreadable.
    names = sorted(name.decode() for name in listing.stdout_bytes.splitlines() if name.isascii())

    sizes = {}
    for name in rng.sample(names, count):
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile("/usr/share/" + name, top / name)
        sizes[name] = (top / name).stat().st_size
    return sizes


def random_path(rng, paths):
    """Returns the path of a file in a folder. The path has no character that is special in a pattern."""
    special = set("*?[]\\")
    return rng.choice([path for path in paths if "/" in path and special.isdisjoint(path)])


def random_name_search(rng, sizes):
    """Returns a Search with --name, and sometimes with limits on the size."""
    path = random_path(rng, sizes)
    in_the_bucket = ("", path)
    in_its_top_folder = path.split("/", 1)
    folder, rest = rng.choice([in_the_bucket, in_its_top_folder])

    start = rng.randrange(len(rest))
    excerpt = rest[start:start + rng.randint(1, 5)]
    text = "".join(rng.choice([letter, letter.swapcase()]) for letter in excerpt)
    pattern = rng.choice([
        text,
        text,  # Plain text is twice as likely as each kind of pattern.
        "*" + rest[-3:],
        f"{rest[0]}*{text}*",
        f"*{text}?*",
        f"*[a-m]{text[1:]}*",
        f"*{text}[![:digit:]]*",
    ])
    # larder finds plain text anywhere in the path, but find(1) needs wildcards for that.
    pattern_for_find = f"*{text}*" if pattern == text else pattern
    larder_args = ["--name=" + pattern]
    find_args = ["-ipath", "./" + pattern_for_find]

    for option, sign in ("--larger", "+"), ("--smaller", "-"):
        if rng.random() < 0.3:
            any_size = rng.choice(list(sizes.values()))
            size = rng.choice([sizes[path], any_size])
            larder_args += [option, str(size)]
            find_args += ["-size", f"{sign}{size}c"]
    return Search(folder, larder_args, find_args)


def random_glob_search(rng, sizes):
    """Returns a Search with --glob, whose pattern is made from the name of a file or of its folder."""
    parts = random_path(rng, sizes).split("/")
    *_, folder_name, file_name = parts
    name = rng.choice([file_name, file_name.swapcase(), folder_name])

    cut = rng.randrange(len(name))
    glob = rng.choice([
        name,
        name[:cut + 1],
        name[:cut] + "*",
        "*" + name[cut:],
        f"*{name[cut:cut + 3]}*",
        f"{name[:cut]}?{name[cut + 1:]}",
        f"[a-m]*{name[-1]}",
        f"{name[0]}*[![:digit:]]",
    ])
    folder = rng.choice(["", parts[0]])
    return Search(folder, larder_args=["--glob=" + glob], find_args=["-iname", glob])


class FindTest(ClusterTest):
    OPTIONS = with_endpoint("--sync", "none", volume_options=["--sync", "none"], volumes=1, subvolumes=1)

    def find(self, *args):
        return found(self.cluster, *args)

    def assert_usage_error(self, *args, says):
        self.assertIn(says, find_error(self.cluster, *args, exit_status=2))

    def test_random_searches_of_a_real_tree_agree_with_find(self):
        rng = random.Random(seed(1))
        top = Path(self.cluster.path("tree"))
        # The files fill more than one page of a listing, which has at most 1,000 keys.
        sizes = copy_real_files(rng, top, count=1100)
        self.cluster.run_larder("put", "-r", str(top), "share/")

        searches = []
        for _ in range(int(os.environ.get("CLUSTER_ROUNDS", 40))):
            searches.append(random_name_search(rng, sizes))
            searches.append(random_glob_search(rng, sizes))

        matches = 0
        for search in searches:
            reference = run_command("find", ".", "-type", "f", *search.find_args, "-printf", "%P\\n",
                                    cwd=top / search.folder, variables={"LC_ALL": "C"})
            prefix = os.path.join("/share", search.folder, "")
            expected = sorted(prefix + name for name in reference.stdout.splitlines())

            self.assertEqual(self.find("--raw", prefix, *search.larder_args), expected, search)
            matches += len(expected)
        self.assertGreater(matches, 0)

        # --largest sorts the objects of all pages by size, and equal sizes by key.
        largest = sorted(sizes, key=lambda name: (-sizes[name], name))[:500]
        self.assertEqual(self.find("--raw", "share", "--largest", "500"),
                         ["/share/" + name for name in largest])

    def test_names_times_and_output(self):
        for key in "/docs/z/Cafe\u0301 1", "/docs/a", "/docs/m", "/docs2/a":
            self.expect(self.cluster.put(key, "text"), 201)
            time.sleep(0.002)  # Each object gets a later time.

        # --name ignores case and Unicode normalization, and sees only what follows the searched folder.
        self.assertEqual(self.find("s3://docs", "--name", "CAFÉ "), [DECOMPOSED_CAFE])
        self.assertEqual(self.find("docs", "--name", "docs"), [])
        self.assertEqual(self.find("--name", "docs2/?"), ["/docs2/a"])

        # A time may be given as an age.
        self.assertEqual(self.find("docs", "--newest", "2", "--newer", "1 day"), ["/docs/m", "/docs/a"])
        self.assertEqual(self.find("docs", "--older", "1d"), [])

        # /docs/a was written second. It is neither newer nor older than its own time.
        rows = self.cluster.run_larder("find", "docs", "--json").json()["keys"]
        times = {row["key"]: row["time"] for row in rows}
        seconds, milliseconds = divmod(times["/docs/a"], 1000)
        time_of_a = time.strftime(f"%FT%T.{milliseconds:03}Z", time.gmtime(seconds))
        self.assertEqual(self.find("docs", "--newer", time_of_a), ["/docs/m"])
        self.assertEqual(self.find("docs", "--older", time_of_a), [DECOMPOSED_CAFE])

        # Without conditions, the output is that of `larder ls`.
        for options in ["-s"], ["-h"], ["-0"], ["--versions"], ["--versions", "--json"]:
            listed = self.cluster.run_larder("ls", "docs/", *options).stdout.splitlines()
            self.assertEqual(self.find("docs/", *options), listed)

    def test_deleted_objects_are_found_only_with_versions(self):
        s3 = endpoint_of(self.cluster.master)
        self.expect(s3.put("/kept"), 200)
        self.cluster.run_larder("bucket", "kept", "--versioning", "on")
        self.expect(s3.put("/kept/gone", b"text"), 200)
        self.expect(s3.put("/kept/folder/", b""), 200)
        self.expect(s3.put("/kept/empty", b""), 200)
        self.expect(s3.delete("/kept/gone"), 204)

        def states_of_gone(*conditions):
            rows = self.find("kept", "--versions", "--name", "gone", *conditions)
            return [state for _version, state, *_ in map(str.split, rows)]

        # Neither the deleted object nor the folder's marker is found.
        self.assertEqual(self.find("kept"), ["/kept/empty"])
        self.assertEqual(self.find("kept", "--larger", "0"), [])

        # "deleted" is the delete marker, which a condition on the size excludes.
        self.assertEqual(states_of_gone(), ["deleted", "old"])
        self.assertEqual(states_of_gone("--smaller", "1k"), ["old"])

    def test_an_invalid_condition_is_explained(self):
        self.assert_usage_error("--largest", "1", "--newest", "1", says="cannot be combined")
        self.assert_usage_error("--largest", "10001", says="10000")
        self.assert_usage_error("--name", "", says="is empty")
        self.assert_usage_error("--name", "x" * 2000, says="longer")
        self.assert_usage_error("--larger", "big", says="--larger: 'big'")
        self.assert_usage_error("--newer", "soon", says="--newer: 'soon'")

    def test_a_repeated_condition_is_refused(self):
        self.assert_usage_error("--name", "a", "--name", "b", says="--name is given more than once")
        self.assert_usage_error("--larger", "1", "--larger", "2", says="--larger is given more than once")
        self.assert_usage_error("--smaller", "1", "--smaller", "2", says="--smaller is given more than once")
        self.assert_usage_error("--newer", "1d", "--newer", "2d", says="--newer is given more than once")
        self.assert_usage_error("--older", "1d", "--older", "2d", says="--older is given more than once")

    def test_habits_from_find_get_the_right_option(self):
        self.assert_usage_error("-size", "+1M", says="--larger")
        self.assert_usage_error("docs/", "-mtime", "-1", says="--newer")
        self.assert_usage_error("docs/", "q1", says="--name")
        self.assert_usage_error("-iname", "q*", says="--glob")

    def test_name_works_with_one_dash_even_if_its_value_looks_like_an_option_of_find(self):
        self.expect(self.cluster.put("/habits/full-size", "text"), 201)

        self.assertEqual(self.find("habits/", "-name", "-size"), ["/habits/full-size"])

    def assert_finds_nothing(self, *args, note):
        finished = self.cluster.run_larder("find", *args)
        self.assertEqual(finished.stdout, "")
        self.assertRegex(finished.stderr, note)

    def test_a_script_is_told_only_about_a_mistaken_folder_or_pattern(self):
        self.expect(self.cluster.put("/slips/cafe.txt", "text"), 201)

        # The first argument is not a folder.
        self.assert_finds_nothing("*.pdf", note="--glob")
        self.assert_finds_nothing("slips/*.pdf", note="--glob")
        self.assert_finds_nothing("slops", note="no such bucket")
        self.assert_finds_nothing(".", "--name", "x", note="no current folder")
        self.assert_finds_nothing("slips/cafe.txt", note="larder stat")

        # The pattern cannot work as intended.
        self.assert_finds_nothing("slips/", "--glob", "*.{txt,md}", note="braces")
        self.assert_finds_nothing("slips/", "--glob", "/slips/*.txt", note="leave the folder's name out")

        # These searches are correct.
        self.assert_finds_nothing("slips/empty", note=NO_NOTE)
        self.assert_finds_nothing("slips/", "--name", "x*", note=NO_NOTE)
        self.assert_finds_nothing("slips/", "--glob", "x*", note=NO_NOTE)

    def test_a_pattern_in_name_says_how_it_differs_from_a_glob(self):
        for key in "/wide/2026/q1.pdf", "/wide/q2.pdf", "/wide/quotes/a.pdf":
            self.expect(self.cluster.put(key, "text"), 201)

        # --name matches the path below the folder, whereas --glob matches only the last part. The note counts
        # 2026/q1.pdf as skipped, and quotes/a.pdf as matched.
        finished = self.cluster.run_larder("find", "wide", "--name=q*")
        self.assertEqual(finished.stdout, "/wide/q2.pdf\n/wide/quotes/a.pdf\n")
        self.assertRegex(finished.stderr, "skipped 1 object .* matched 1 object .*--glob")
        self.assertEqual(self.cluster.run_larder("find", "wide", "--name=*.pdf").stderr, "")
        self.assertEqual(self.find("wide", "--glob=q*", "--name=2026"), ["/wide/2026/q1.pdf"])

    def words_on_terminal(self, *args):
        """Runs a command whose standard output is a terminal, and returns the words that it shows."""
        screen_end, terminal = os.openpty()
        self.addCleanup(os.close, terminal)
        self.cluster.run_larder(*args, stdout=terminal)

        os.write(terminal, b"END\n")  # A terminal has no end of file while it is open.
        with open(screen_end, errors="replace", encoding="utf-8") as screen:
            lines_before_end = iter(screen.readline, "END\n")
            return "".join(lines_before_end).split()

    def test_a_terminal_gets_readable_names_that_work_as_arguments(self):
        self.expect(self.cluster.put("/shown/Müller 5%\u202e\u00a0/a", "text"), 201)
        self.expect(endpoint_of(self.cluster.master).post("/shown/Müller", uploads=""), 200)
        # Letters stay readable. The space, %, the right-to-left override and the no-break space do not.
        shown_folder = "/shown/Müller%205%25%E2%80%AE%C2%A0/"
        shown_key = shown_folder + "a"

        self.assertIn(shown_key, self.words_on_terminal("find", "shown"))
        self.assertIn(shown_key, self.words_on_terminal("ls", "shown"))
        self.assertIn(shown_key, self.words_on_terminal("stat", shown_key))
        self.assertIn(shown_folder, self.words_on_terminal("du", "shown"))
        self.assertIn("/shown/Müller", self.words_on_terminal("uploads", "shown"))
        self.assertEqual(self.cluster.run_larder("get", shown_key).stdout, "text")

    def test_du_tells_a_script_about_a_mistyped_bucket(self):
        self.expect(self.cluster.put("/sized/a", "text"), 201)

        self.assertIn("no such bucket", self.cluster.run_larder("du", "szed").stderr)
        self.assertEqual(self.cluster.run_larder("du", "sized/empty").stderr, "")
        self.assertEqual(self.cluster.run_larder("du", "sized").stderr, "")

    def test_ls_tells_a_script_about_a_mistyped_bucket(self):
        finished = self.cluster.run_larder("ls", "phtos/")
        self.assertEqual(finished.stdout, "")
        self.assertIn("no bucket 'phtos'", finished.stderr)

        # Without a slash, the argument is only the beginning of a key.
        self.assertEqual(self.cluster.run_larder("ls", "pht").output, "")

    def test_the_master_leaves_out_other_names_if_it_gets_a_hint(self):
        """A hint is the text of --name or --glob, which the command sends along with its listing."""
        for name in "a.jpg", "b.txt", "c.txt", "d/e.JPG":
            self.expect(fetch("PUT", f"{self.cluster.url}/hinted/{name}", b"x"), 201)

        def page(query):
            listing = json.loads(fetch("GET", f"{self.cluster.url}/hinted/?list&sizes&{query}").body)
            keys = [row["key"] for row in listing["values"]]
            return {"keys": keys, "left_out": listing.get("left_out"), "next": listing["next"]}

        self.assertEqual(page("hint=*.jpg"),
                         {"keys": ["/hinted/a.jpg", "/hinted/d/e.JPG"], "left_out": 2, "next": ""})

        # The hint does not apply to the listed folder's name, and the keys left out count towards the limit.
        self.assertEqual(page("hint=hinted&limit=2"), {"keys": [], "left_out": 2, "next": "/hinted/c.txt"})

        # The master ignores an invalid hint.
        self.assertEqual(page("hint=%zz"), page(""))

    def test_the_name_is_sent_as_a_hint_that_a_master_may_ignore(self):
        for option in "--name", "--glob":
            # This fake master lists /b/0000 to /b/1499, and records hints without applying them.
            master = ListingMaster(self, count=1500)

            self.assertEqual(self.find("-m", master.url, option, "*44[4&]"), ["/b/0444", "/b/1444"])
            self.assertEqual(master.hints, {"*44[4&]"})

    def master_whose_second_page_fails(self):
        """Returns a fake master that has /b/0000 to /b/1499, but lists only the first 1,000."""
        master = ListingMaster(self, count=1500)
        master.before_page = lambda start: 500 if start else 200
        return master

    def test_a_ranking_prints_nothing_if_a_page_fails(self):
        master = self.master_whose_second_page_fails()

        error = find_error(self.cluster, "-m", master.url, "--largest", "3", exit_status=1)

        self.assertIn("incomplete", error)

    def test_a_search_prints_the_matches_so_far_as_valid_json_if_a_page_fails(self):
        master = self.master_whose_second_page_fails()

        partial = self.cluster.run_larder("find", "-m", master.url, "--name", "*444", "--json", exit_status=1)

        self.assertEqual([row["key"] for row in partial.json()["keys"]], ["/b/0444"])


class PermissionTest(ClusterTest):
    """A search shows only what its user may list, both in the command and in the console."""

    def setUp(self):
        secret = Secret().options
        accounts = file_with("root root-secret keys\nann their-secret read /docs/ann/\n")
        self.store = self.new_cluster(**with_endpoint("--credentials", accounts, *secret,
                                                      volume_options=secret, volumes=1, subvolumes=1))
        s3 = endpoint_of(self.store.master, account=("root", "root-secret"))
        for path in "/docs", "/docs/ann/a/own.txt", "/docs/ann2/hidden.txt":
            self.expect(s3.put(path, b""), 200)
        self.console = self.enterContext(Console(self.store, "--login", *secret))

    def search_arguments(self, name, folder):
        return [folder, "--name", ".txt", "--credentials", file_with(name + " their-secret\n")]

    def search_in_console(self, name, folder):
        user = User(self.console, name, "their-secret")
        return text_of(user.get(f"/keys?prefix={folder}&subfolders=1&filter=.txt"))

    def assert_may_not_search(self, name, folder):
        error = find_error(self.store, *self.search_arguments(name, folder), exit_status=1)
        self.assertRegex(error, "could not list.*\n.*'larder bucket' lists")

        page = self.search_in_console(name, folder)
        self.assertIn("may not search", page)
        self.assertNotIn("hidden", page)

    def test_a_user_finds_only_the_objects_in_her_folder(self):
        keys = found(self.store, *self.search_arguments("ann", "/docs/ann/"))
        self.assertEqual(keys, ["/docs/ann/a/own.txt"])

        page = self.search_in_console("ann", "/docs/ann/")
        self.assertIn("a/own.txt", page)
        self.assertNotIn("hidden", page)

    def test_a_user_may_not_search_above_her_folder(self):
        self.assert_may_not_search("ann", "/docs/")
        self.assert_may_not_search("ann", "/")

    def test_a_permission_to_list_one_level_at_a_time_does_not_allow_a_search(self):
        policy = json.dumps({"Version": "2012-10-17", "Statement": [{
            "Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::docs",
            "Condition": {"StringEquals": {"s3:delimiter": "/"}}}]})
        root = User(self.console, "root", "root-secret")
        self.expect(root.post("/policy", name="one-level", document=policy), 303)
        self.expect(root.post("/add-access-key", name="bob", secret="their-secret", policies="one-level",
                              permissions="read,write"), 200)

        self.assert_may_not_search("bob", "/docs/")


class ShardTest(ShardsTest):
    def test_a_search_covers_all_shards(self):
        store = self.new_store(shards=2, volumes=1, subvolumes=1)
        keys = [f"/b/{number:02}/x" for number in range(12)]
        self.assertEqual({owner(key, [1, 2]) for key in keys}, {1, 2})
        for size, key in enumerate(keys, 1):
            self.expect(store.put(key, "x" * size), 201)

        # Each object is larger than the previous object, so the ranking reverses them.
        for master in store.shards:
            self.assertEqual(found(store, "-m", master.url, "--largest", "20"), keys[::-1])
