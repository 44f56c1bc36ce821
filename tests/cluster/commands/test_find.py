"""`larder find` agrees with find(1) and `larder ls`, obeys permissions, and reports a partial search."""
import json
import os
import random
import shutil
import subprocess
import time
from pathlib import Path

from access import Secret, file_with
from console import Console
from console_user import User, text_of
from harness import BIN, ClusterTest, fetch, seed
from listing_master import ListingMaster
from s3 import endpoint_of, with_endpoint
from shards import ShardsTest


def find(test, store, *args, exit_status=0):
    """Returns the lines of the output, or the error message."""
    done = store.larder("find", *args)
    test.assertEqual(done.returncode, exit_status, done)
    if not exit_status:
        return done.stdout.decode().splitlines()
    test.assertEqual(done.stdout, b"")
    return done.stderr.decode()


def copy_real_files(rng, top, count):
    """Copies a sample of the small files in /usr/share, and returns their sizes by name."""
    names = subprocess.run(["find", "/usr/share", "-maxdepth", "4", "-type", "f", "-readable",
                            "-size", "-20k", "-printf", "%P\\n"], capture_output=True).stdout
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
    text = "".join(rng.choice([c, c.swapcase()]) for c in rest[at:at + rng.randint(1, 5)])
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

    def find(self, *args, **expected):
        return find(self, self.cluster, *args, **expected)

    def test_random_searches_of_a_real_tree(self):
        rng, top = random.Random(seed(1)), Path(self.cluster.path("tree"))
        sizes = copy_real_files(rng, top, 1100)
        self.assertEqual(self.cluster.larder("put", "-r", str(top), "share/").returncode, 0)

        matches = 0
        for search in [random_search, random_glob] * int(os.environ.get("CLUSTER_ROUNDS", 40)):
            folder, ours, theirs = search(rng, sizes)
            prefix = os.path.join("/share", folder, "")
            names = subprocess.check_output(["find", ".", "-type", "f", *theirs, "-printf", "%P\\n"],
                                            cwd=top / folder, env={**os.environ, "LC_ALL": "C"}, text=True)
            expected = sorted(prefix + name for name in names.splitlines())
            self.assertEqual(self.find("--raw", prefix, *ours), expected, (prefix, ours))
            matches += len(expected)
        self.assertGreater(matches, 0)

        largest = sorted(sizes, key=lambda name: (-sizes[name], name))[:500]
        self.assertEqual(self.find("--raw", "share", "--largest", "500"), ["/share/" + n for n in largest])

    def test_names_times_and_output(self):
        for key in "/docs/z/Cafe\u0301 1", "/docs/a", "/docs/m", "/docs2/a":
            self.expect(self.cluster.put(key, "text"), 201)
            time.sleep(0.002)  # Each object gets a later time.
        self.assertEqual(self.find("s3://docs", "--name", "CAFÉ "), ["/docs/z/Cafe%CC%81%201"])
        self.assertEqual(self.find("docs", "--name", "docs"), [])
        self.assertEqual(self.find("--name", "docs2/?"), ["/docs2/a"])
        self.assertEqual(self.find("docs", "--newest", "2", "--newer", "1 day"), ["/docs/m", "/docs/a"])
        self.assertEqual(self.find("docs", "--older", "1d"), [])

        rows = json.loads("".join(self.find("docs", "--json")))["keys"]
        seconds, ms = divmod(rows[0]["time"], 1000)
        middle = time.strftime(f"%FT%T.{ms:03}Z", time.gmtime(seconds))
        self.assertEqual(self.find("docs", "--newer", middle), ["/docs/m"])
        self.assertEqual(self.find("docs", "--older", middle), ["/docs/z/Cafe%CC%81%201"])

        for options in ["-s"], ["-h"], ["-0"], ["--versions"], ["--versions", "--json"]:
            listed = self.cluster.larder("ls", "docs/", *options).stdout.decode().splitlines()
            self.assertEqual(self.find("docs/", *options), listed)

    def test_deleted_objects_and_markers(self):
        s3 = endpoint_of(self.cluster.master)
        self.expect(s3.put("/kept"), 200)
        self.assertEqual(self.cluster.larder("bucket", "kept", "--versioning", "on").returncode, 0)
        for key, body in ("/kept/gone", b"text"), ("/kept/folder/", b""), ("/kept/empty", b""):
            self.expect(s3.put(key, body), 200)
        self.expect(s3.delete("/kept/gone"), 204)

        self.assertEqual(self.find("kept"), ["/kept/empty"])
        self.assertEqual(self.find("kept", "--larger", "0"), [])
        for options, states in ([], ["deleted", "old"]), (["--smaller", "1k"], ["old"]):
            rows = self.find("kept", "--versions", "--name", "gone", *options)
            self.assertEqual([row.split()[1] for row in rows], states)

    def test_usage_errors(self):
        for args, cause in ((["--largest", "1", "--newest", "1"], "cannot be combined"),
                            (["--largest", "10001"], "10000"), (["--name", ""], "is empty"),
                            (["--larger", "big"], "--larger: 'big'"),
                            (["--name", "x" * 2000], "longer"), (["--newer", "soon"], "--newer: 'soon'")):
            self.assertIn(cause, self.find(*args, exit_status=2))

    def test_a_repeated_condition_is_refused(self):
        for option, values in {"--name": "ab", "--larger": "12", "--smaller": "12",
                               "--newer": ["1d", "2d"], "--older": ["1d", "2d"]}.items():
            error = self.find(option, values[0], option, values[1], exit_status=2)
            self.assertIn(option + " is given more than once", error)

    def test_habits_from_find_get_the_right_option(self):
        for args, option in ((["-size", "+1M"], "--larger"), (["docs/", "-mtime", "-1"], "--newer"),
                             (["docs/", "q1"], "--name"), (["-iname", "q*"], "--glob")):
            self.assertIn(option, self.find(*args, exit_status=2))
        self.expect(self.cluster.put("/habits/full-size", "text"), 201)
        self.assertEqual(self.find("habits/", "-name", "-size"), ["/habits/full-size"])

    def test_a_script_is_told_only_about_a_mistaken_folder_or_pattern(self):
        self.expect(self.cluster.put("/slips/cafe.txt", "text"), 201)
        for args, note in ((["*.pdf"], "--glob"), (["slips/*.pdf"], "--glob"), (["slops"], "no such bucket"),
                           ([".", "--name", "x"], "no current folder"), (["slips/cafe.txt"], "larder stat"),
                           (["slips/empty"], "^$"), (["slips/", "--name", "x*"], "^$"),
                           (["slips/", "--glob", "*.{txt,md}"], "braces"), (["slips/", "--glob", "x*"], "^$"),
                           (["slips/", "--glob", "/slips/*.txt"], "leave the folder's name out")):
            done = self.cluster.larder("find", *args)
            self.assertEqual((done.returncode, done.stdout), (0, b""))
            self.assertRegex(done.stderr.decode(), note)

    def test_a_pattern_in_name_says_how_it_differs_from_a_glob(self):
        for key in "/wide/2026/q1.pdf", "/wide/q2.pdf", "/wide/quotes/a.pdf":
            self.expect(self.cluster.put(key, "text"), 201)

        done = self.cluster.larder("find", "wide", "--name=q*")
        self.assertEqual((done.returncode, done.stdout), (0, b"/wide/q2.pdf\n/wide/quotes/a.pdf\n"))
        self.assertRegex(done.stderr, b"skipped 1 object .* matched 1 object .*--glob")
        self.assertEqual(self.cluster.larder("find", "wide", "--name=*.pdf").stderr, b"")
        self.assertEqual(self.find("wide", "--glob=q*", "--name=2026"), ["/wide/2026/q1.pdf"])

    def test_a_terminal_gets_readable_names_that_work_as_arguments(self):
        self.expect(self.cluster.put("/shown/Müller 5%\u202e\u00a0/a", "text"), 201)
        for descriptor in (terminal := os.openpty()):
            self.addCleanup(os.close, descriptor)

        shown = "/shown/Müller%205%25%E2%80%AE%C2%A0/a"
        self.expect(endpoint_of(self.cluster.master).post("/shown/Müller", uploads=""), 200)

        for args, expected in ((["find", "shown"], shown), (["ls", "shown"], shown), (["stat", shown], shown),
                               (["du", "shown"], shown[:-1]), (["uploads", "shown"], "/shown/Müller")):
            subprocess.run([BIN + "/larder", *args, "-m", self.cluster.master.url], stdout=terminal[1],
                           timeout=60, check=True)
            os.write(terminal[1], b"END\n")
            with open(terminal[0], errors="replace", encoding="utf-8", closefd=False) as screen:
                self.assertIn(expected, "".join(iter(screen.readline, "END\n")).split())
        self.assertEqual(self.cluster.larder("get", shown).stdout, b"text")

    def test_du_tells_a_script_about_a_mistyped_bucket(self):
        self.expect(self.cluster.put("/sized/a", "text"), 201)
        for prefix, note in ("szed", b"no such bucket"), ("sized/empty", b"^$"), ("sized", b"^$"):
            done = self.cluster.larder("du", prefix)
            self.assertEqual(done.returncode, 0)
            self.assertRegex(done.stderr, note)

    def test_ls_tells_a_script_about_a_mistyped_bucket(self):
        for prefix, note in ("phtos/", b"no bucket 'phtos'"), ("pht", b"^$"):
            done = self.cluster.larder("ls", prefix)
            self.assertEqual((done.returncode, done.stdout), (0, b""))
            self.assertRegex(done.stderr, note)

    def test_the_master_leaves_out_other_names_if_it_gets_a_hint(self):
        for name in "a.jpg", "b.txt", "c.txt", "d/e.JPG":
            self.assertEqual(fetch("PUT", f"{self.cluster.url}/hinted/{name}", b"x").status, 201)

        def page(query):
            found = json.loads(fetch("GET", f"{self.cluster.url}/hinted/?list&sizes&{query}").body)
            return [row["key"] for row in found["values"]], found.get("left_out"), found["next"]

        self.assertEqual(page("hint=*.jpg"), (["/hinted/a.jpg", "/hinted/d/e.JPG"], 2, ""))
        self.assertEqual(page("hint=hinted&limit=2"), ([], 2, "/hinted/c.txt"))
        self.assertEqual(page("hint=%zz"), page(""))

    def test_the_name_is_sent_as_a_hint_that_a_master_may_ignore(self):
        for option in "--name", "--glob":
            master = ListingMaster(self, 1500)

            self.assertEqual(self.find("-m", master.url, option, "*44[4&]"), ["/b/0444", "/b/1444"])
            self.assertEqual(master.hints, {"*44[4&]"})

    def test_a_failed_page(self):
        master = ListingMaster(self, 1500)
        master.before_page = lambda start: 500 if start else 200
        self.assertIn("incomplete", self.find("-m", master.url, "--largest", "3", exit_status=1))

        done = self.cluster.larder("find", "-m", master.url, "--name", "*444", "--json")
        self.assertEqual(done.returncode, 1)
        self.assertEqual([row["key"] for row in json.loads(done.stdout)["keys"]], ["/b/0444"])


class PermissionTest(ClusterTest):
    def test_a_search_shows_only_what_its_user_may_list(self):
        secret = Secret().options
        accounts = file_with("root root-secret keys\nann their-secret read /docs/ann/\n")
        store = self.new_cluster(**with_endpoint("--credentials", accounts, *secret, volume_options=secret,
                                                 volumes=1, subvolumes=1))
        s3 = endpoint_of(store.master, account=("root", "root-secret"))
        for key in "/docs", "/docs/ann/a/own.txt", "/docs/ann2/hidden.txt":
            self.expect(s3.put(key, b""), 200)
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
                self.assertEqual(find(self, store, *args), ["/docs/ann/a/own.txt"])
                self.assertIn("a/own.txt", page)
            else:
                said = find(self, store, *args, exit_status=1)
                self.assertRegex(said, "could not list.*\n.*'larder bucket' lists")
                self.assertIn("may not search", page)


class ShardTest(ShardsTest):
    def test_a_search_covers_all_shards(self):
        store = self.new_store(shards=2, volumes=1, subvolumes=1)
        keys = [f"/b/{i:02}/x" for i in range(12)]
        for size, key in enumerate(keys, 1):
            self.expect(store.put(key, "x" * size), 201)
        for master in store.shards:
            self.assertEqual(find(self, store, "-m", master.url, "--largest", "20"), keys[::-1])
