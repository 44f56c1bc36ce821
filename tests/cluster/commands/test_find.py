"""`larder find` agrees with find(1) and `larder ls`, obeys permissions, and reports a partial search."""
import json
import os
import random
import shutil
import time
from pathlib import Path

from access import Secret, file_with
from command_runner import run_command
from console import Console
from console_user import User, text_of
from harness import ClusterTest, fetch, seed
from listing_master import ListingMaster
from s3 import endpoint_of, with_endpoint
from shards import ShardsTest, owner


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
    names = run_command("find", "/usr/share", "-maxdepth", "4", "-type", "f", "-readable", "-size", "-20k",
                        "-printf", "%P\\n", exit_status=(0, 1)).stdout_bytes  # A folder may be unreadable.
    sizes = {}
    for name in rng.sample(sorted(name.decode() for name in names.splitlines() if name.isascii()), count):
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile("/usr/share/" + name, top / name)
        sizes[name] = (top / name).stat().st_size
    return sizes


def random_search(rng, sizes):
    """Returns a folder, and the same conditions for larder and for find(1)."""
    name = rng.choice([name for name in sizes if "/" in name and not set(name) & set("*?[]\\")])
    folder, rest = rng.choice([("", name), name.split("/", 1)])
    at = rng.randrange(len(rest))
    text = "".join(rng.choice([letter, letter.swapcase()]) for letter in rest[at:at + rng.randint(1, 5)])
    typed = rng.choice([text, text, "*" + rest[-3:], f"{rest[0]}*{text}*", f"*{text}?*",
                        f"*[a-m]{text[1:]}*", f"*{text}[![:digit:]]*"])
    ours, theirs = ["--name=" + typed], ["-ipath", "./" + (f"*{text}*" if typed == text else typed)]

    for option, sign in ("--larger", "+"), ("--smaller", "-"):
        if rng.random() < 0.3:
            size = rng.choice([sizes[name], rng.choice(list(sizes.values()))])
            ours += [option, str(size)]
            theirs += ["-size", f"{sign}{size}c"]
    return folder, ours, theirs


def random_glob(rng, sizes):
    """Works like random_search(), with a pattern that is made from the name of a file or a folder."""
    path = rng.choice([name for name in sizes if "/" in name and not set(name) & set("*?[]\\")]).split("/")
    name = rng.choice([path[-1], path[-1].swapcase(), path[-2]])
    at = rng.randrange(len(name))
    glob = rng.choice([name, name[:at + 1], name[:at] + "*", "*" + name[at:], f"*{name[at:at + 3]}*",
                       f"{name[:at]}?{name[at + 1:]}", f"[a-m]*{name[-1]}", f"{name[0]}*[![:digit:]]"])
    return rng.choice(["", path[0]]), ["--glob=" + glob], ["-iname", glob]


class FindTest(ClusterTest):
    OPTIONS = with_endpoint("--sync", "none", volume_options=["--sync", "none"], volumes=1, subvolumes=1)

    def find(self, *args):
        return found(self.cluster, *args)

    def test_random_searches_of_a_real_tree(self):
        rng = random.Random(seed(1))
        top = Path(self.cluster.path("tree"))
        # The files fill more than one page of a listing, which has at most 1,000 keys.
        sizes = copy_real_files(rng, top, 1100)
        self.cluster.run_larder("put", "-r", str(top), "share/")

        matches = 0
        for search in [random_search, random_glob] * int(os.environ.get("CLUSTER_ROUNDS", 40)):
            folder, ours, theirs = search(rng, sizes)
            prefix = os.path.join("/share", folder, "")
            names = run_command("find", ".", "-type", "f", *theirs, "-printf", "%P\\n", cwd=top / folder,
                                variables={"LC_ALL": "C"}).stdout
            expected = sorted(prefix + name for name in names.splitlines())
            self.assertEqual(self.find("--raw", prefix, *ours), expected, (prefix, ours))
            matches += len(expected)
        self.assertGreater(matches, 0)

        largest = sorted(sizes, key=lambda name: (-sizes[name], name))[:500]
        self.assertEqual(self.find("--raw", "share", "--largest", "500"),
                         ["/share/" + name for name in largest])

    def test_names_times_and_output(self):
        for key in "/docs/z/Cafe\u0301 1", "/docs/a", "/docs/m", "/docs2/a":
            self.expect(self.cluster.put(key, "text"), 201)
            time.sleep(0.002)  # Each object gets a later time.

        # --name ignores case and Unicode normalization, and sees only what follows the searched folder.
        self.assertEqual(self.find("s3://docs", "--name", "CAFÉ "), ["/docs/z/Cafe%CC%81%201"])
        self.assertEqual(self.find("docs", "--name", "docs"), [])
        self.assertEqual(self.find("--name", "docs2/?"), ["/docs2/a"])
        self.assertEqual(self.find("docs", "--newest", "2", "--newer", "1 day"), ["/docs/m", "/docs/a"])
        self.assertEqual(self.find("docs", "--older", "1d"), [])

        # The time of the middle object is neither newer nor older than itself.
        rows = json.loads("".join(self.find("docs", "--json")))["keys"]  # The first row is /docs/a.
        seconds, ms = divmod(rows[0]["time"], 1000)
        middle = time.strftime(f"%FT%T.{ms:03}Z", time.gmtime(seconds))
        self.assertEqual(self.find("docs", "--newer", middle), ["/docs/m"])
        self.assertEqual(self.find("docs", "--older", middle), ["/docs/z/Cafe%CC%81%201"])

        # Without conditions, the output is that of `larder ls`.
        for options in ["-s"], ["-h"], ["-0"], ["--versions"], ["--versions", "--json"]:
            listed = self.cluster.run_larder("ls", "docs/", *options).stdout.splitlines()
            self.assertEqual(self.find("docs/", *options), listed)

    def test_deleted_objects_and_markers(self):
        s3 = endpoint_of(self.cluster.master)
        self.expect(s3.put("/kept"), 200)
        self.cluster.run_larder("bucket", "kept", "--versioning", "on")
        for key, body in ("/kept/gone", b"text"), ("/kept/folder/", b""), ("/kept/empty", b""):
            self.expect(s3.put(key, body), 200)
        self.expect(s3.delete("/kept/gone"), 204)

        # Neither the deleted object nor the folder's marker is found.
        self.assertEqual(self.find("kept"), ["/kept/empty"])
        self.assertEqual(self.find("kept", "--larger", "0"), [])
        # "deleted" is the delete marker, which a condition on the size excludes.
        for options, states in ([], ["deleted", "old"]), (["--smaller", "1k"], ["old"]):
            rows = self.find("kept", "--versions", "--name", "gone", *options)
            self.assertEqual([row.split()[1] for row in rows], states)

    def test_usage_errors(self):
        for args, cause in ((["--largest", "1", "--newest", "1"], "cannot be combined"),
                            (["--largest", "10001"], "10000"), (["--name", ""], "is empty"),
                            (["--larger", "big"], "--larger: 'big'"),
                            (["--name", "x" * 2000], "longer"), (["--newer", "soon"], "--newer: 'soon'")):
            self.assertIn(cause, find_error(self.cluster, *args, exit_status=2))

    def test_a_repeated_condition_is_refused(self):
        for option, values in {"--name": "ab", "--larger": "12", "--smaller": "12",
                               "--newer": ["1d", "2d"], "--older": ["1d", "2d"]}.items():
            error = find_error(self.cluster, option, values[0], option, values[1], exit_status=2)
            self.assertIn(option + " is given more than once", error)

    def test_habits_from_find_get_the_right_option(self):
        for args, option in ((["-size", "+1M"], "--larger"), (["docs/", "-mtime", "-1"], "--newer"),
                             (["docs/", "q1"], "--name"), (["-iname", "q*"], "--glob")):
            self.assertIn(option, find_error(self.cluster, *args, exit_status=2))
        self.expect(self.cluster.put("/habits/full-size", "text"), 201)
        # -name works as --name, and its value is not mistaken for find's option -size.
        self.assertEqual(self.find("habits/", "-name", "-size"), ["/habits/full-size"])

    def test_a_script_is_told_only_about_a_mistaken_folder_or_pattern(self):
        self.expect(self.cluster.put("/slips/cafe.txt", "text"), 201)
        # No search finds anything. "^$" stands for a correct search, which gets no note.
        for args, note in ((["*.pdf"], "--glob"), (["slips/*.pdf"], "--glob"), (["slops"], "no such bucket"),
                           ([".", "--name", "x"], "no current folder"), (["slips/cafe.txt"], "larder stat"),
                           (["slips/empty"], "^$"), (["slips/", "--name", "x*"], "^$"),
                           (["slips/", "--glob", "*.{txt,md}"], "braces"), (["slips/", "--glob", "x*"], "^$"),
                           (["slips/", "--glob", "/slips/*.txt"], "leave the folder's name out")):
            finished = self.cluster.run_larder("find", *args)
            self.assertEqual(finished.stdout, "")
            self.assertRegex(finished.stderr, note)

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

    def test_a_terminal_gets_readable_names_that_work_as_arguments(self):
        self.expect(self.cluster.put("/shown/Müller 5%\u202e\u00a0/a", "text"), 201)
        screen_end, terminal = os.openpty()
        self.addCleanup(os.close, screen_end)
        self.addCleanup(os.close, terminal)

        # Letters stay readable. The space, %, the right-to-left override and the no-break space do not.
        shown = "/shown/Müller%205%25%E2%80%AE%C2%A0/a"
        self.expect(endpoint_of(self.cluster.master).post("/shown/Müller", uploads=""), 200)

        for args, expected in ((["find", "shown"], shown), (["ls", "shown"], shown), (["stat", shown], shown),
                               (["du", "shown"], shown[:-1]), (["uploads", "shown"], "/shown/Müller")):
            self.cluster.run_larder(*args, stdout=terminal)
            os.write(terminal, b"END\n")
            with open(screen_end, errors="replace", encoding="utf-8", closefd=False) as screen:
                self.assertIn(expected, "".join(iter(screen.readline, "END\n")).split())
        self.assertEqual(self.cluster.run_larder("get", shown).stdout, "text")

    def test_du_tells_a_script_about_a_mistyped_bucket(self):
        self.expect(self.cluster.put("/sized/a", "text"), 201)
        for prefix, note in ("szed", "no such bucket"), ("sized/empty", "^$"), ("sized", "^$"):
            self.assertRegex(self.cluster.run_larder("du", prefix).stderr, note)

    def test_ls_tells_a_script_about_a_mistyped_bucket(self):
        for prefix, note in ("phtos/", "no bucket 'phtos'"), ("pht", "^$"):
            finished = self.cluster.run_larder("ls", prefix)
            self.assertEqual(finished.stdout, "")
            self.assertRegex(finished.stderr, note)

    def test_the_master_leaves_out_other_names_if_it_gets_a_hint(self):
        for name in "a.jpg", "b.txt", "c.txt", "d/e.JPG":
            self.assertEqual(fetch("PUT", f"{self.cluster.url}/hinted/{name}", b"x").status, 201)

        def page(query):
            """Returns the keys on a page, the number of keys that were left out, and the next key."""
            listing = json.loads(fetch("GET", f"{self.cluster.url}/hinted/?list&sizes&{query}").body)
            return [row["key"] for row in listing["values"]], listing.get("left_out"), listing["next"]

        # A hint is the text of --name or --glob. The master ignores an invalid hint.
        self.assertEqual(page("hint=*.jpg"), (["/hinted/a.jpg", "/hinted/d/e.JPG"], 2, ""))
        self.assertEqual(page("hint=hinted&limit=2"), ([], 2, "/hinted/c.txt"))
        self.assertEqual(page("hint=%zz"), page(""))

    def test_the_name_is_sent_as_a_hint_that_a_master_may_ignore(self):
        for option in "--name", "--glob":
            # This fake master lists /b/0000 to /b/1499, and records hints without applying them.
            master = ListingMaster(self, 1500)

            self.assertEqual(self.find("-m", master.url, option, "*44[4&]"), ["/b/0444", "/b/1444"])
            self.assertEqual(master.hints, {"*44[4&]"})

    def test_a_failed_page_makes_the_search_fail(self):
        master = ListingMaster(self, 1500)
        master.before_page = lambda start: 500 if start else 200  # Only the first page succeeds.
        self.assertIn("incomplete", find_error(self.cluster, "-m", master.url, "--largest", "3",
                                               exit_status=1))

        partial = self.cluster.run_larder("find", "-m", master.url, "--name", "*444", "--json", exit_status=1)
        self.assertEqual([row["key"] for row in partial.json()["keys"]], ["/b/0444"])


class PermissionTest(ClusterTest):
    def test_a_search_shows_only_what_its_user_may_list(self):
        secret = Secret().options
        accounts = file_with("root root-secret keys\nann their-secret read /docs/ann/\n")
        store = self.new_cluster(**with_endpoint("--credentials", accounts, *secret, volume_options=secret,
                                                 volumes=1, subvolumes=1))
        s3 = endpoint_of(store.master, account=("root", "root-secret"))
        for key in "/docs", "/docs/ann/a/own.txt", "/docs/ann2/hidden.txt":
            self.expect(s3.put(key, b""), 200)

        # bob may list one level at a time, which is not enough for a search.
        policy = json.dumps({"Version": "2012-10-17", "Statement": [{
            "Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::docs",
            "Condition": {"StringEquals": {"s3:delimiter": "/"}}}]})
        console = self.enterContext(Console(store, "--login", *secret))
        root = User(console, "root", "root-secret")
        self.expect(root.post("/policy", name="one-level", document=policy), 303)
        self.expect(root.post("/add-access-key", name="bob", secret="their-secret", policies="one-level",
                              permissions="read,write"), 200)

        for name, folder, is_allowed in (("ann", "/docs/ann/", True), ("ann", "/docs/", False),
                                         ("ann", "/", False), ("bob", "/docs/", False)):
            args = folder, "--name", ".txt", "--credentials", file_with(name + " their-secret\n")
            user = User(console, name, "their-secret")
            page = text_of(user.get(f"/keys?prefix={folder}&subfolders=1&filter=.txt"))
            self.assertNotIn("hidden", page)
            if is_allowed:
                self.assertEqual(found(store, *args), ["/docs/ann/a/own.txt"])
                self.assertIn("a/own.txt", page)
            else:
                errors = find_error(store, *args, exit_status=1)
                self.assertRegex(errors, "could not list.*\n.*'larder bucket' lists")
                self.assertIn("may not search", page)


class ShardTest(ShardsTest):
    def test_a_search_covers_all_shards(self):
        store = self.new_store(shards=2, volumes=1, subvolumes=1)
        keys = [f"/b/{number:02}/x" for number in range(12)]
        self.assertEqual({owner(key, [1, 2]) for key in keys}, {1, 2})
        for size, key in enumerate(keys, 1):
            self.expect(store.put(key, "x" * size), 201)
        for master in store.shards:
            self.assertEqual(found(store, "-m", master.url, "--largest", "20"), keys[::-1])
