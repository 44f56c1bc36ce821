"""Pruning never deletes what a kept night or a held state needs, whatever has happened to the copy.

A seed orders the phases below, and draws their details. After each run of the job, the model in
offsite_model.py checks which lists and files TARGET has. After each phase, larder restores every state.
CLUSTER_ROUNDS sets the number of phases. Only the job has the shifted clock, so the store has neither TLS nor
access keys, whose signatures expire.
"""
import contextlib
import json
import os
import random
import shutil
import time
import unittest

import harness
from block_devices import can_mount
from clocks import DAY, YEAR, Clock
from command_runner import ANY, run_command
from kinds import succeeded
from offsite_copies import (UsbDisk, continuous_job, files_in, flip_bit, killer, lists_in, rebuild_without,
                            tree_below)
from offsite_drill import VERSIONING, Host, configure, new_directory
from offsite_model import CopyModel, tags_of
from supervised import ServerTest, wipe
from waiting import wait_for

PLAIN_KEYS = [f"/docs/{name}" for name in ("a", "b", "c.txt", "d/e", "d/f", "g/h/i")]
VERSIONED_KEYS = ["/history/a", "/history/b"]
KEEP_DAYS = 0, 1, 3, 10
# A night makes at least about this many such calls.
KILL_POINTS = {"syncfs": 3, "fsync": 3, "renameat,renameat2": 2, "unlinkat": 6, "write": 8}


@unittest.skipUnless(shutil.which("strace"), "needs strace")
class Pruning(ServerTest):
    def setUp(self):
        super().setUp()
        self.random = random.Random(harness.seed(1))
        self.program = harness.BIN + "/larder"  # tests/faults/test_planted.py changes this directory.
        self.disk = UsbDisk(self) if can_mount() else None
        self.target = (self.disk.point if self.disk else new_directory(self)) / "copy"
        self.model = CopyModel(self, self.target)
        self.stored = {}
        self.earlier = {key: [] for key in PLAIN_KEYS + VERSIONED_KEYS}

        self.host = Host(self).start_open_store()
        self.store = self.host.server
        self.create_buckets()

        self.clock = Clock(str(self.host.home / "clock"))
        self.now = time.time() // DAY * DAY + 4 * 3600  # The continuous job makes a night at 03:00.
        self.host.env |= self.clock.environment()
        self.host.env |= {"RCLONE_CONFIG_NAS_TYPE": "alias", "RCLONE_CONFIG_NAS_REMOTE": str(self.target)}
        self.host.env |= {"TZ": "UTC", "LARDER_PLANTED": os.environ.get("LARDER_PLANTED", "")}

    # --- The store ---

    def create_buckets(self):
        self.store.settle()
        self.s3 = self.store.s3()
        configure(self.s3, "docs", {})
        configure(self.s3, "history", {"versioning": VERSIONING})

    def put(self, key, content=None):
        if content is None:
            content = self.random.randbytes(self.random.choice([0, 10, 10, 5000]))
        self.model.note_content(content)
        succeeded(self.s3.put(key, content))
        self.stored[key] = content
        self.earlier[key].append(content)

    def put_new(self, key):
        """Stores a content that the key has never had."""
        self.put(key, self.random.randbytes(20))

    def change_objects(self):
        """Writes, overwrites and deletes a few objects, and lets earlier contents return."""
        for key in self.random.sample(list(self.earlier), self.random.randint(1, 4)):
            action = self.random.choice(["write", "write", "delete", "return"])
            if action == "delete" and key in self.stored:
                succeeded(self.s3.delete(key))
                del self.stored[key]
            elif action == "return" and self.earlier[key]:
                self.put(key, self.random.choice(self.earlier[key]))
            else:
                self.put(key)

    # --- The job ---

    def offsite(self, *args, **options):
        return self.host.run(self.program, "offsite", *args, **options)

    def pass_time(self, days=0):
        """Also adds some minutes, so that no two runs share a second, or are exactly --keep apart."""
        self.now += days * DAY + 7 * 60
        self.clock.shift(self.now - time.time())

    def has_copied_store(self):
        self.model.observe(self.keep_days)
        return self.model.objects_at(self.model.lists[-1]) == self.stored

    def check_night(self):
        self.assertTrue(self.has_copied_store())
        self.assertEqual(self.model.lists[-1].kind, "night")
        self.model.check_pruned(self.keep_days)

    def set_keep(self, keep_days, *options):
        """This also makes a night."""
        self.keep_days = keep_days
        self.pass_time()
        self.offsite("setup", self.target, "--keep", f"{keep_days}d", *options)
        self.check_night()

    def run_night(self, *options, days=0):
        self.pass_time(days)
        self.offsite("run", "--once", *options)
        self.check_night()

    def run_days(self, count):
        for _ in range(count):
            self.change_objects()
            self.run_night(days=self.random.choice([1, 1, 2, 5]))

    def kill_night(self, days):
        self.pass_time(days)
        syscall, most = self.random.choice(list(KILL_POINTS.items()))
        self.host.run(*killer(syscall, self.random.randint(1, most)), self.program, "offsite", "run",
                      "--once", exit_status=ANY)

    def fail_night(self, message, days=0):
        self.pass_time(days)
        self.assertIn(message, self.offsite("run", "--once", exit_status=1))
        self.model.observe(self.keep_days)

    @contextlib.contextmanager
    def through_rclone(self):
        """Makes the job reach the same TARGET as the remote nas:."""
        file = self.host.home / "offsite.json"
        text = file.read_text()
        file.write_text(json.dumps(json.loads(text) | {"target": "nas:"}))
        yield
        file.write_text(text)

    def restore_state(self, entry, *options):
        directory = self.host.home / "restored"
        self.offsite("restore", "--to", directory, "--at", entry.at, *options,
                     exit_status=1 if entry.kind == "incomplete" else 0)
        self.assertEqual(tree_below(directory), self.model.objects_at(entry), entry)
        shutil.rmtree(directory)

    def restore_every_state(self):
        for entry in self.model.lists:
            # --at selects the last list of a second, and a slow night may share one with its changes.
            is_selectable = entry == max(other for other in self.model.lists if other.time == entry.time)
            if entry in self.model.states and is_selectable:
                self.restore_state(entry)

    # --- The phases ---

    def usual_days(self):
        self.run_days(3)

    def another_keep(self):
        self.set_keep(self.random.choice([days for days in KEEP_DAYS if days != self.keep_days]))
        self.run_days(2)

    def continuous_rounds(self):
        """A retired content returns between two nights, so that only a changes list names its file."""
        key = self.random.choice(PLAIN_KEYS)
        for _ in range(2):
            self.put_new(key)
            self.run_night()  # Both are on one day, so that the first night can expire.
        retired = self.earlier[key][-2]

        self.pass_time(1)
        with continuous_job(self.host, self.program):
            self.check_night()
            for change in lambda: self.put(key, retired), lambda: self.put_new(key), self.change_objects:
                change()
                wait_for("a round has copied the change", self.has_copied_store)

        self.model.observe(self.keep_days)
        self.run_night(days=self.keep_days)

    def kills(self):
        for _ in range(4):
            self.change_objects()
            self.kill_night(days=self.random.choice([0, 1, 4]))
            self.model.observe(self.keep_days)
        self.restore_every_state()
        self.run_night()

    def power_cuts(self):
        for _ in range(3):
            self.change_objects()
            self.kill_night(days=self.random.choice([0, 1, 4]))
            if self.random.random() < 0.7:
                self.disk.commit_journal()
            self.disk.cut_power()
            self.model.observe(self.keep_days)
        self.restore_every_state()

        # A night that has ended survives the next cut.
        self.run_night()
        self.disk.cut_power()
        self.assertTrue(self.has_copied_store())

    def full_target(self):
        """A mistaken upload overflows TARGET, and the next objects fit only once its files are gone."""
        self.run_night()
        filler = self.disk.fill(spare=1000_000)
        mistakes = [f"/docs/mistake/{number}" for number in range(40)]
        for key in mistakes:
            succeeded(self.s3.put(key, self.random.randbytes(50_000)))
        self.fail_night("TARGET is full")

        for key in mistakes:
            succeeded(self.s3.delete(key))
        self.put(PLAIN_KEYS[2], self.random.randbytes(600_000))
        self.run_night(days=1)
        filler.unlink()

    def refused_name(self):
        """rclone skips one file, and admits that or not."""
        self.change_objects()
        self.put_new(PLAIN_KEYS[2])
        self.host.before_rclone(" copy ", f"""if [ "${{@: -1}}" = nas: ]; then
            RCLONE_EXCLUDE='c~*' {self.host.real_rclone} "$@"
            exit {self.random.randint(0, 1)}
        fi""")
        with self.through_rclone():
            self.fail_night("lacks 1 object", days=1)
            copied = self.model.objects_at(self.model.lists[-1])
            self.assertEqual(self.stored.keys() - copied, {PLAIN_KEYS[2]})
            self.host.remove_rclone_wrapper()
            self.run_night()

    def failing_listing(self):
        self.change_objects()
        folder = self.random.choice(["nas:", "nas:@larder/lists"])
        self.host.before_rclone(f" --format=sp -- {folder} ",
                                f'{self.host.real_rclone} "$@" | sed 1d; exit 1')
        with self.through_rclone():
            self.fail_night("rclone cannot list")
            self.host.remove_rclone_wrapper()
            self.run_night(days=1)

    def outdated_listing(self):
        """The listings lack the newest night, which alone needs a retired file."""
        key = self.random.choice(PLAIN_KEYS)
        for _ in range(2):
            self.put_new(key)
            self.run_night()
        self.put(key, self.earlier[key][-2])

        with self.through_rclone():
            self.run_night()
            self.put_new(key)
            self.host.before_rclone(" lsf ", f"""set -o pipefail
                {self.host.real_rclone} "$@" | sed /{self.model.lists[-1].path.name}/d
                exit""")
            self.fail_night("outdated listing")
            self.host.remove_rclone_wrapper()
            self.run_night()

    def restore_during_pruning(self):
        self.set_keep(0)
        for _ in range(2):
            self.put_new(PLAIN_KEYS[0])
            self.run_night(days=1)
        expiring = self.model.lists[-2]

        self.pass_time(1)
        log = self.host.run_night_before_prefetch(self.program)
        self.restore_state(expiring, "--from", "nas:")
        self.host.remove_rclone_wrapper()
        self.assertIn("Pruning waits", log.read_text())

        self.model.observe(self.keep_days)
        self.another_keep()

    def run_with_wrong_clock(self, seconds):
        self.now += seconds
        self.run_days(self.random.randint(1, 2))
        self.now -= seconds
        self.restore_every_state()
        self.run_days(2)

    def clock_ahead(self):
        self.run_with_wrong_clock(self.random.choice([20 * DAY, YEAR, YEAR, 5 * YEAR]))

    def clock_behind(self):
        self.run_with_wrong_clock(-self.random.choice([20 * DAY, YEAR, YEAR, 20 * YEAR]))

    def damage_list(self, damage):
        self.run_days(1)
        candidates = sorted(set(self.model.lists) - self.model.held_lists())
        entry = self.random.choice([candidates[-1], self.random.choice(candidates)])
        damage(entry.path)
        run_command("sync", "--file-system", self.target)
        self.model.note_damage(entry)
        self.run_days(2)

    def corrupt_list(self):
        self.damage_list(self.random.choice([flip_bit, lambda path: os.truncate(path, 30)]))

    def missing_list(self):
        self.damage_list(os.unlink)

    def outlive_keep(self):
        """Runs until only its hold can keep the state before the last loss."""
        self.set_keep(0)
        for _ in range(2):
            self.put_new(PLAIN_KEYS[0])
            self.run_night(days=1)
        self.assertTrue(self.model.holds)

    def rebuilt_store(self):
        lost = self.random.sample(PLAIN_KEYS, 2)
        for key in lost:
            self.put_new(key)
        self.run_night(days=1)

        rebuild_without(self.store, lost)
        self.model.note_broken_history()
        for key in lost:
            del self.stored[key]

        self.kill_night(days=1)
        self.model.observe(self.keep_days)
        self.outlive_keep()
        self.another_keep()

    def wiped_store(self):
        """Another store takes the address, and gets one object."""
        self.put_new(PLAIN_KEYS[1])
        self.run_night(days=1)
        self.store.stop()
        wipe(self.store / "disk")
        self.store.start("disk")
        self.create_buckets()
        self.stored = {}
        self.put_new(PLAIN_KEYS[0])

        self.pass_time(1)
        self.offsite("run", "--once", exit_status=1)
        self.assertEqual(lists_in(self.target), self.model.lists)

        self.model.note_broken_history()
        self.set_keep(self.keep_days, "--take-over")
        self.outlive_keep()
        self.another_keep()

    def released_holds(self):
        self.run_night()
        lost = sum(map(self.model.lost_versions, self.model.holds))
        if lost > 1:
            self.pass_time()
            self.offsite("run", "--allow-deletions", lost - 1, exit_status=1)
            self.check_night()
        if lost:
            self.model.holds.clear()
            self.run_night("--allow-deletions", lost)

    # --- The test ---

    def draw_phases(self):
        phases = [self.usual_days, self.another_keep, self.continuous_rounds, self.kills, self.clock_ahead,
                  self.clock_behind, self.corrupt_list, self.missing_list, self.rebuilt_store,
                  self.wiped_store, self.released_holds]
        if self.disk:
            phases += [self.power_cuts, self.full_target]
        if self.host.real_rclone:
            phases += [self.refused_name, self.failing_listing, self.outdated_listing,
                       self.restore_during_pruning]
        further = int(os.environ.get("CLUSTER_ROUNDS") or 0) - len(phases)
        phases += self.random.choices(phases, k=max(further, 0))
        self.random.shuffle(phases)
        return phases

    def test_every_kept_state_can_be_restored_and_the_rest_is_pruned(self):
        for key in self.earlier:
            self.put(key)
        self.set_keep(self.random.choice(KEEP_DAYS))

        for phase in self.draw_phases():
            print(f"{phase.__name__}, after the list {self.model.lists[-1].number}, "
                  f"with --keep {self.keep_days}d")
            phase()
            self.restore_every_state()

        # In the end, nothing is left but two nights and the files of the store.
        self.released_holds()
        self.set_keep(0)
        self.run_night()
        self.assertEqual(len(self.model.lists), 2)
        self.assertCountEqual(files_in(self.target), set(tags_of(self.model.states[self.model.lists[-1]])))
        self.restore_every_state()

    def test_a_file_that_only_a_round_names_is_kept(self):
        for key in self.earlier:
            self.put(key)
        self.set_keep(3)
        self.continuous_rounds()
        self.restore_every_state()
