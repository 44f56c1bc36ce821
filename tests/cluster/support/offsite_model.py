"""A model of what a copy must keep, and of what it must prune; test_offsite_pruning.py uses it.

The model reads each list once, when the list appears. From then on, it knows that list's *state*, which has
the lines of each key. A state is forgotten once the test has damaged a list on which it depends.
"""
import collections
import hashlib
import itertools

from clocks import DAY
from offsite_copies import files_in, holds_in, lists_in

LAST_NIGHTS_KEPT, LAST_DAYS_KEPT, GAP_MAX = 2, 7, 8 * DAY


def tags_of(state):
    return [line["tag"] for lines in state.values() for line in lines
            if "tag" in line and not line.get("lacks")]


class CopyModel:
    def __init__(self, test, target):
        self.test, self.target = test, target
        self.lists = []  # These are the lists that TARGET had at the last observation.
        self.states = {}
        self.checkpoints = set()  # A full TARGET may lose these lists, which unfinished nights have saved.
        self.holds = set()  # These are the numbers of the lists that must be held.
        self.contents = {}  # This has each content that was ever stored, by its MD5.
        self.last_use = {}  # For each tag, this has the number of the last list that may name it.
        self.last_damage = 0  # The job forgets at the night after this list since when a file is unused.

    # --- What the test does ---

    def note_content(self, content):
        self.contents[hashlib.md5(content).hexdigest()] = content

    def note_broken_history(self):
        self.holds.add(self.lists[-1].number)

    def note_damage(self, damaged):
        """Follows the corruption or the removal of a list."""
        self.forget_states_from(damaged)
        self.last_damage = self.lists[-1].number
        self.lists = lists_in(self.target)

    # --- States ---

    def groups(self):
        """Returns the lists in groups, each of which is a night and its changes."""
        groups = []
        for entry in self.lists:
            if entry.is_night or not groups:
                groups.append([])
            groups[-1].append(entry)
        return groups

    def held_lists(self):
        return {entry for group in self.groups() for entry in group
                if any(member.number in self.holds for member in group)}

    def forget_states_from(self, first):
        [group] = [group for group in self.groups() if first in group]
        for entry in group[group.index(first):]:
            self.states.pop(entry, None)

    def objects_at(self, entry):
        return {key: self.contents[lines[0]["md5"]] for key, lines in self.states[entry].items()
                if lines and not lines[0].get("marker") and not lines[0].get("lacks")}

    def lost_versions(self, number):
        """Counts the versions of a held state that the latest state lacks."""
        [held] = [entry for entry in self.lists if entry.number == number]
        present = set(tags_of(self.states[self.lists[-1]]))
        return sum(tag not in present for tag in tags_of(self.states[held]))

    def read_list(self, entry, previous):
        changed = collections.defaultdict(list)
        for line in entry.lines():
            if "gone" in line:
                changed[line["gone"]] = []
            elif "key" in line:
                changed[line["key"]].append(line)

        if entry.head().get("checkpoint"):
            self.checkpoints.add(entry)

        self.last_use |= dict.fromkeys(tags_of(changed), entry.number)
        if entry.is_night:
            self.states[entry] = dict(changed)
        elif previous in self.states:
            self.states[entry] = self.states[previous] | changed

    # --- What must stay ---

    def nights_in_time(self, keep_days):
        """Returns the nights that keep all files which later lists name."""
        nights = [entry for entry in self.lists if entry.is_night]
        now = nights[-1].time
        in_time = {*nights[-LAST_NIGHTS_KEPT:],
                   *(night for night in nights if 0 <= now - night.time <= keep_days * DAY)}

        # A night also stays until the gaps up to the newest complete night fill the period.
        outlived, has_later_complete = 0, False
        for later, night in itertools.pairwise(reversed(nights)):
            has_later_complete |= later.kind == "night"
            if has_later_complete:
                outlived += min(max(later.time - night.time, 0), GAP_MAX)
            if outlived < keep_days * DAY:
                in_time.add(night)
        return in_time

    def kept_lists(self, keep_days):
        nights = [entry for entry in self.lists if entry.is_night]
        now = nights[-1].time
        kept = self.nights_in_time(keep_days)
        kept.update([night for night in nights if night.kind == "night"][-1:])
        if keep_days:
            past = sorted((night for night in nights if night.time <= now), key=lambda night: night.time)
            last_of_each_day = {night.time // DAY: night for night in past}
            kept.update(list(last_of_each_day.values())[-LAST_DAYS_KEPT:])
            kept.update(night for night in nights if night.time > now)
        return {entry for group in self.groups() if group[0] in kept for entry in group} | self.held_lists()

    def observe(self, keep_days):
        """Reads the new lists, and checks that nothing is gone that a restore could need."""
        present = lists_in(self.target)
        new = [entry for entry in present if entry not in self.lists]
        for entry in new:
            self.read_list(entry, self.lists[-1] if self.lists else None)
            self.lists.append(entry)

        # The job may release a hold once the store has all of its versions.
        for number in self.holds - holds_in(self.target):
            has_later_list = number < self.lists[-1].number
            if has_later_list:
                self.test.assertEqual(self.lost_versions(number), 0, f"the list {number} is not held")
                self.holds.remove(number)

        kept = self.kept_lists(keep_days) - (self.checkpoints - self.held_lists())
        for entry in set(self.lists) - set(present):
            self.test.assertFalse(entry in kept and entry in self.states, f"{entry} was pruned too early")
            self.forget_states_from(entry)
        self.lists = present
        self.check_files()

    def check_files(self):
        files = files_in(self.target)
        for entry in self.lists:
            missing = set(tags_of(self.states.get(entry, {}))) - set(files)
            if entry.path.exists():  # A continuous job may have pruned the list just now.
                self.test.assertEqual(missing, set(), f"these files of {entry} were pruned too early")

        # A killed job leaves files that no list names.
        for tag in files:
            self.last_use.setdefault(tag, self.lists[-1].number)
        self.last_use = {tag: self.last_use[tag] for tag in files}

    # --- What must go ---

    def check_pruned(self, keep_days):
        """Follows a night that has run to its end."""
        self.test.assertEqual(holds_in(self.target), self.holds)
        for number in self.holds:
            self.test.assertGreater(self.lost_versions(number), 0, f"the list {number} is still held")

        # Around a damaged list, the job keeps more than it must.
        oldest = min(self.nights_in_time(keep_days))
        if any(entry not in self.states for entry in self.lists) or oldest.number <= self.last_damage:
            return
        self.test.assertEqual(set(self.lists), self.kept_lists(keep_days))

        named = {tag for entry in self.lists for tag in tags_of(self.states[entry])}
        expired = {tag for tag, number in self.last_use.items() if number < oldest.number} - named
        self.test.assertEqual(expired, set(), "these files have not been pruned")
