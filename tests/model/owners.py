"""A model of which master may change a disk (larder-protocol(7), 'Owners'). A "turn" here is an epoch, and a
"value" is an object.

The model searches all orders of events for a few masters, disks and objects, breadth first. An index is a
directory: it may be copied at any moment, and each copy may be started. A master's message may be lost, or
arrive at any later time, even after the master has exited. The real ownership_judge() decides whether a disk
may be claimed; see judge.c. The volume servers are modelled on volume/disk/owner.c.

An acknowledged object must never be lost, unless a client has deleted or replaced it.

With Play.quorum, a master claims nothing until most disks have responded (master/volumes/owners/votes.c). An
index that is too old for most disks at its start must then never get a disk. After a takeover, the disks that
an index has left behind do not vote until it has claimed them again. Its master must
reach a quorum without them.
"""
import ctypes
from collections import deque
from collections.abc import Callable, Iterator
from functools import lru_cache
from itertools import combinations
from typing import NamedTuple, TypeVar

OURS, FREE, EMPTY, WAIT, OLDER, OTHER = range(6)  # enum ownership
JUMP = 5  # The sequence number jumps by this much at a start after a crash.
UNKNOWN = -1


class Disk(NamedTuple):
    store: int  # 0 if the disk has no owner.
    turn: int
    number: int  # The owner's sequence number in the volume server's memory.
    gone: bool  # The master has released the disk.
    saved: int  # The sequence number in the owner file.
    changed: bool  # An object has changed since the owner file was written.
    place: int
    files: tuple[int, ...]  # The object in each slot, or 0 for none.
    loose: frozenset[int]  # The objects that were written without an epoch.


class Record(NamedTuple):
    kind: str  # '-': none, 'L': live, 'I': a PUT has begun, 'G': deleted by a client
    value: int


class Index(NamedTuple):
    store: int
    turn: int  # 0 if the index has never been started.
    ends: tuple[tuple[int, int], ...]  # Each earlier epoch, with its last sequence number.
    sequence: int
    synced: int
    records: tuple[Record, ...]
    up: bool
    closed: bool  # The index was closed cleanly.
    put: tuple[int, int, bool] | None  # The PUT in progress: path, object, whether the volume has it.
    restored: int  # 0: not restored; 1: counts as restored; 2: owners were noted; 3: files were read
    fresh: bool  # The index has never claimed its volumes.
    held: bool = False  # The master has no quorum yet.
    outdated: bool = False  # At its start, most of its disks knew of a newer copy of the index.
    skipped: frozenset[int] = frozenset()  # The disks that a takeover has left behind, and that are not back.
    marked: frozenset[int] = frozenset()  # The disks for which the index records that.


class Message(NamedTuple):
    kind: str  # 'claim', 'put', 'delete'
    disk: int
    store: int
    turn: int
    number: int
    slot: int = 0
    value: int = 0
    saw: tuple[int, int] = (0, 0)
    empty: bool = False


class World(NamedTuple):
    indexes: tuple[Index, ...]
    disks: tuple[Disk, ...]
    messages: frozenset[Message] = frozenset()
    wanted: frozenset[int] = frozenset({1})
    values: int = 1
    starts: int = 0
    turns: int = 1
    events: int = 0  # The number of events so far that count towards Play.events.


class Play(NamedTuple):
    """The events that may happen, and their limits."""
    values: int = 2
    starts: int = 2
    indexes: int = 2
    messages: int = 1
    events: int = 0  # The limit on restarts of volume servers and swaps of disks.
    deletes: bool = False
    lazy: bool = False  # Some changes are not synced.
    plain: bool = False  # Clients write without an epoch, and use their own keys while the disk has an owner.
    verify: bool = False  # `larder verify --repair`
    kills: bool = True  # Masters may be killed. Otherwise, they are only stopped.
    in_put: bool = False  # An index may be copied in the middle of a PUT.
    # A running master always counts as active, and is killed only after its disks have received its sequence
    # number.
    calm: bool = False
    quorum: bool = False  # a starting master waits for a quorum


Step = tuple[str, World]
T = TypeVar("T")


def load(path: str) -> Callable[..., int]:
    judge = ctypes.CDLL(path).judge
    text = ctypes.c_char_p
    judge.argtypes = [text, text, text, text, ctypes.c_longlong, ctypes.c_bool, ctypes.c_bool]

    @lru_cache(maxsize=None)
    def ask(owner: tuple[int, int, int, int, bool], store: int, place: int, turn: int, last: int,
            fresh: bool, restored: bool) -> int:
        has, its, number, where, gone = owner
        line = "%032x %032x %d v%d %s" % (has, its, number, where, "-" if gone else "m:2") if has else ""
        answer = int(judge(line.encode(), b"%032x" % store, b"v%d" % place, b"%032x 1" % turn, last, fresh,
                           restored))
        assert answer >= 0, line
        return answer
    return ask


def change(items: tuple[T, ...], at: int, item: T) -> tuple[T, ...]:
    return (*items[:at], item, *items[at + 1:])


def subsets(items: list[int]) -> Iterator[set[int]]:
    for size in range(len(items) + 1):
        yield from map(set, combinations(items, size))


class Model:
    """`without` names a part of the rule that is left out, to show that the part is needed."""

    def __init__(self, judge: Callable[..., int], play: Play, without: str = "") -> None:
        self.judge, self.play, self.without = judge, play, without

    # --- What a master knows ---

    def told(self, index: Index) -> int:
        return index.sequence if self.without == "synced numbers" else index.synced

    def owned(self, index: Index, at: int, disk: Disk) -> int:
        last = dict(index.ends).get(disk.turn, UNKNOWN)
        if self.without == "turns" and disk.turn != index.turn:
            last = 1 << 40
        if self.without == "numbers" and last != UNKNOWN:
            last = 1 << 40
        place = disk.place if self.without == "places" else at
        store = disk.store or index.store if self.without == "stores" else index.store
        return self.judge((disk.store, disk.turn, disk.number, disk.place, disk.gone), store, place,
                          index.turn, last, index.fresh and self.without != "fresh volumes",
                          index.restored > 0 and self.without != "restored indexes")

    def is_quorum(self, world: World, index: Index, heard: set[int]) -> bool:
        """Follows count_votes() and reaches_quorum() in votes.c."""
        if self.without == "the quorum":
            return bool(heard)
        voters = set(range(len(world.disks)))
        if self.without != "skipped disks":
            voters -= index.marked
        if self.without == "claims before votes":
            voters |= heard
        return 2 * len(heard & voters) > len(voters)

    # --- Steps ---

    def steps(self, world: World) -> Iterator[Step]:
        for i, index in enumerate(world.indexes):
            name = "ABCD"[i]
            if index.up:
                for label, after in self.running(world, i, index):
                    yield f"{name} {label}", after
            elif world.starts < self.play.starts:
                yield f"{name} starts", self.start(world, i, index)
            if len(world.indexes) < self.play.indexes and index.turn and (self.play.in_put or not index.put):
                copy = index._replace(up=False, put=None, sequence=index.synced,
                                      restored=min(index.restored, 1))
                yield f"{name} is copied", world._replace(indexes=(*world.indexes, copy))
        for message in world.messages:
            rest = world._replace(messages=world.messages - {message})
            yield f"a {message.kind} is lost", rest
            yield from self.arrive(rest, message)
        for at, disk in enumerate(world.disks):
            yield from self.beside(world, at, disk)

    def start(self, world: World, i: int, index: Index) -> World:
        sequence = index.sequence + (0 if index.closed or not index.turn else JUMP)
        ends = dict(index.ends)
        if index.turn:
            ends[index.turn] = sequence if self.without == "ends before the jump" else index.sequence
        if self.without == "all earlier turns":
            ends = {index.turn: ends[index.turn]} if index.turn else {}
        turn = world.turns + 1
        new = index._replace(turn=turn, ends=tuple(sorted(ends.items())), sequence=sequence, synced=sequence,
                             up=True, closed=False)
        if self.play.quorum:
            voters = set(range(len(world.disks))) - new.skipped
            owned = [self.owned(new, at, world.disks[at]) for at in voters]
            new = new._replace(held=True, outdated=2 * owned.count(OLDER) > len(owned))
        return world._replace(indexes=change(world.indexes, i, new), starts=world.starts + 1, turns=turn)

    def running(self, world: World, i: int, index: Index) -> Iterator[Step]:
        def become(new: Index) -> World:
            return world._replace(indexes=change(world.indexes, i, new))

        def send(message: Message) -> World:
            return world._replace(messages=world.messages | {message})

        told = self.told(index)
        down = index._replace(up=False, put=None, restored=min(index.restored, 1))
        mine = [at for at, d in enumerate(world.disks) if d.turn == index.turn and not d.gone]
        calm = not index.put and all(world.disks[at].number >= index.synced for at in mine)
        if self.play.kills and (calm or not self.play.calm):
            yield "is killed", become(down._replace(sequence=index.synced))
        if not index.put and not any(m.turn == index.turn for m in world.messages):
            ended = become(down._replace(synced=index.sequence, closed=True))
            yield "is stopped", self.stop(ended, mine, told)
        if self.play.lazy and index.sequence == index.synced:
            yield "changes something lazily", become(index._replace(sequence=index.sequence + 1))
        room = len(world.messages) < self.play.messages
        owned = [self.owned(index, at, d) for at, d in enumerate(world.disks)]
        if index.held:
            for heard in subsets([at for at, verdict in enumerate(owned) if verdict != OLDER]):
                if self.is_quorum(world, index, heard):
                    yield f"hears from the disks {sorted(heard)}", become(index._replace(held=False))
        for at, disk in enumerate(world.disks):
            if at in mine and disk.number < told:
                yield f"tells V{at} its number", world._replace(
                    disks=change(world.disks, at, disk._replace(number=told)))
            if owned[at] in (FREE, EMPTY) and room and not index.held:
                yield f"claims V{at}", send(Message(
                    "claim", at, index.store, index.turn, told, saw=(disk.turn, disk.number),
                    empty=owned[at] == EMPTY))
            if owned[at] == OURS and at in index.skipped:
                marked = index.marked if self.without == "votes of returned disks" else index.marked - {at}
                yield f"notes that V{at} is back", become(index._replace(
                    skipped=index.skipped - {at}, marked=marked))
            if owned[at] == OURS and index.fresh:
                yield f"notes that V{at} is its own", become(index._replace(fresh=False))
        if index.restored:
            yield from self.verify(world, index, become)
            return
        if OLDER in owned and not index.put:
            yield "finds newer disks, and counts as restored", become(index._replace(restored=1))
        per = len(world.disks[0].files)
        for path, record in enumerate(index.records):
            at, slot = divmod(path, per)
            for label, after in self.value(world, index, path, record, owned[at] == OURS and room):
                if isinstance(after, Message):
                    yield label, send(after._replace(disk=at, slot=slot))
                else:
                    yield label, after._replace(indexes=change(world.indexes, i, after.indexes[0]))

    def value(self, world: World, index: Index, path: int, record: Record,
              may: bool) -> Iterator[tuple[str, World | Message]]:
        """Yields the steps for one key. In each resulting world, the first index is this one."""
        per = len(world.disks[0].files)
        at, slot = divmod(path, per)
        disk = world.disks[at]
        there = disk.files[slot]
        next_one = index._replace(sequence=index.sequence + 1, synced=index.sequence + 1)

        def become(kind: str, value: int, new: Index = next_one) -> World:
            return world._replace(indexes=(new._replace(
                records=change(index.records, path, Record(kind, value))),))

        if any(m.kind != "claim" and m.turn == index.turn and (m.disk, m.slot) == (at, slot)
               for m in world.messages):
            return  # The key is locked.
        message = Message("", at, index.store, index.turn, self.told(index), slot)
        if index.put and index.put[0] == path:
            value = index.put[1]
            if index.put[2]:
                yield f"has v{value}: 201", become("L", value, next_one._replace(put=None))._replace(
                    wanted=world.wanted | {value})
            elif may:
                yield f"sends v{value} to V{at}", message._replace(kind="put", value=value)
        elif record.kind == "-" and not index.put and world.values < self.play.values and \
                there not in disk.loose:
            value = world.values + 1
            yield f"begins to PUT v{value}", become("I", value, next_one._replace(
                put=(path, value, False)))._replace(values=value)
        elif record.kind == "L" and self.play.deletes and not index.put and may:
            yield f"deletes v{record.value} for a client", become("G", record.value)._replace(
                wanted=world.wanted - {there})
        elif record.kind in "IG" and may:
            yield f"removes garbage from V{at}", message._replace(kind="delete")
        elif record.kind == "-" and may and there and \
                (there not in disk.loose or self.without == "marks of what came without a turn"):
            yield f"removes v{there}, which it does not know", message._replace(kind="delete")

    def stop(self, world: World, mine: list[int], told: int) -> World:
        """The master releases its disks."""
        for at in mine:
            disk = world.disks[at]
            number = disk.number if self.without == "numbers of releases" else max(disk.number, told)
            world = world._replace(disks=change(world.disks, at, disk._replace(
                gone=True, number=number, saved=number, changed=False)))
        return world

    def verify(self, world: World, index: Index, become: Callable[[Index], World]) -> Iterator[Step]:
        """A restored index notes the owners, then reads all files, and then becomes an ordinary index."""
        disks = [d for at, d in enumerate(world.disks) if d.store == index.store and d.place == at]
        heard = any(o.up and o.turn == d.turn != index.turn and not d.gone
                    for o in world.indexes for d in disks)
        if index.restored == 1 and self.play.verify and (not heard or self.without == "silent owners"):
            ends = dict(index.ends)
            for disk in disks:
                if disk.turn != index.turn:
                    ends[disk.turn] = max(disk.number, ends.get(disk.turn, 0))
            yield "notes whose the disks are", become(index._replace(
                restored=2, ends=tuple(sorted(ends.items()))))
        elif index.restored == 2:
            files = [v for d in world.disks for v in (d.files if d in disks else [0] * len(d.files))]
            yield "reads all files", become(index._replace(
                restored=3, records=tuple(Record("L", v) if v else Record("-", 0) for v in files)))
        elif index.restored == 3:
            sequence = index.sequence + 1
            yield "is whole again", become(index._replace(restored=0, sequence=sequence, synced=sequence))

    def arrive(self, world: World, message: Message) -> Iterator[Step]:
        """Follows volume/disk/owner.c: check_claim() for a claim, and check_change() for a change."""
        at, disk = message.disk, world.disks[message.disk]
        if message.kind == "claim":
            same = disk.turn == message.turn and not disk.gone
            number = message.number
            if same and self.without != "numbers of late claims":
                number = max(number, disk.number)
            seen = (disk.turn, disk.number) == message.saw or \
                self.without == "numbers in claims" and disk.turn == message.saw[0]
            full = message.empty and any(disk.files) and self.without != "looks for values"
            heard = self.play.calm and not disk.gone and any(
                o.up and o.turn == disk.turn for o in world.indexes)
            if (same or seen and not heard) and not full:
                yield f"V{at} is claimed in turn {message.turn}", world._replace(disks=change(
                    world.disks, at, disk._replace(
                        store=message.store, turn=message.turn, number=number, gone=False,
                        saved=number, changed=False, place=at)))
            return
        if (disk.turn != message.turn or disk.gone) and self.without != "the last look":
            return
        number = max(disk.number, message.number)
        world = world._replace(disks=change(world.disks, at, disk._replace(
            files=change(disk.files, message.slot, message.value), number=number, changed=True)))
        yield f"V{at} does the {message.kind}, and its answer is lost", world
        path = at * len(disk.files) + message.slot
        for i, index in enumerate(world.indexes):
            if not index.up or index.turn != message.turn:
                continue
            if message.kind == "put" and index.put == (path, message.value, False):
                new = index._replace(put=(path, message.value, True))
            elif message.kind == "delete":
                new = index._replace(sequence=index.sequence + 1,
                                     records=change(index.records, path, Record("-", 0)))
            else:
                continue
            yield f"V{at} does the {message.kind}", world._replace(indexes=change(world.indexes, i, new))

    def beside(self, world: World, at: int, disk: Disk) -> Iterator[Step]:
        """Yields the steps that come from no master, and those that happen to the disk itself."""
        def become(new: Disk) -> World:
            return world._replace(disks=change(world.disks, at, new))

        per = len(disk.files)
        free = not disk.store or disk.gone
        for slot, there in enumerate(disk.files):
            kinds = {index.records[at * per + slot].kind for index in world.indexes}
            if not self.play.plain or world.values >= self.play.values or kinds & {"I", "G"}:
                continue
            if not there and kinds == {"-"} or there in disk.loose or there and free:
                value = world.values + 1
                yield f"curl puts v{value} on V{at}", become(disk._replace(
                    files=change(disk.files, slot, value), loose=disk.loose | {value}))._replace(
                        values=value, wanted=world.wanted - {there} | {value})
        if disk.changed and disk.number > disk.saved:
            # The LIVE record follows the change, so a number that arrives seconds later is saved too.
            ends = not any(o.up and o.turn == disk.turn and (o.put or o.synced > disk.number)
                           for o in world.indexes)
            yield f"V{at} saves its number", become(disk._replace(
                saved=disk.number, changed=not ends and self.without != "numbers after a change"))
        elif world.events < self.play.events and disk.saved != disk.number:
            yield f"V{at} is killed", become(disk._replace(number=disk.saved))._replace(
                events=world.events + 1)
        if at and world.events < self.play.events and not world.messages:
            yield "two disks change places", world._replace(
                disks=(disk, *world.disks[1:at], world.disks[0], *world.disks[at + 1:]),
                events=world.events + 1)

    # --- The search ---

    def lost(self, world: World) -> str:
        there = {value for disk in world.disks for value in disk.files}
        gone = world.wanted - there
        if gone:
            return f"v{min(gone)} was acknowledged, and is gone"
        for index in world.indexes:
            if index.outdated and any(disk.turn == index.turn for disk in world.disks):
                return "an outdated index has taken a disk from the newer one"
            if index.held and not self.is_quorum(world, index, set(range(len(world.disks))) - index.skipped):
                return "a survivor waits for the disks that it has left behind"
        # An index that was never copied always keeps its disks, whatever a power loss has discarded.
        for index in world.indexes if self.play.indexes == 1 else ():
            ends = {**dict(index.ends), index.turn: index.synced}
            for at, disk in enumerate(world.disks):
                if disk.number > ends.get(disk.turn, UNKNOWN):
                    return f"V{at} will refuse A, its owner"
        return ""

    def search(self, first: World, most: int = 400_000) -> tuple[int, list[str]]:
        """Returns the number of states, and the steps that lead to a loss, or [] if there is no loss."""
        before: dict[World, tuple[World, str] | None] = {first: None}
        queue = deque([first])
        while queue:
            world = queue.popleft()
            why = self.lost(world)
            if why:
                way = [why]
                while (step := before[world]) is not None:
                    world = step[0]
                    way.append(step[1])
                return len(before), way[::-1]
            for label, after in self.steps(world):
                if after not in before:
                    before[after] = (world, label)
                    queue.append(after)
            if len(before) > most:
                return len(before), ["too many states"]
        return len(before), []


def begin(disks: int = 1, slots: int = 2, second: bool = False, owned: bool = True) -> World:
    """Returns a world in which index A has stored v1 in its first epoch. With `second`, another store has an
    empty index. Without `owned`, the disks have no owner yet, as an earlier release left them."""
    none = Record("-", 0)
    records = (Record("L", 1), *[none] * (disks * slots - 1))
    indexes = [Index(1, 1 if owned else 0, (), 2, 2, records, owned, False, None, 0, False)]
    if second:
        indexes.append(Index(2, 0, (), 0, 0, (none,) * (disks * slots), False, False, None, 0, True))
    turn, number = (1, 2) if owned else (0, 0)
    return World(tuple(indexes), tuple(
        Disk(turn, turn, number, False, number, False, at, (0 if at else 1, *[0] * (slots - 1)), frozenset())
        for at in range(disks)))


def after_takeover() -> World:
    """Returns a world in which index A has gone on with the first of three disks. The others may return."""
    world, skipped = begin(disks=3, slots=1), frozenset({1, 2})
    return world._replace(indexes=(world.indexes[0]._replace(skipped=skipped, marked=skipped),))
