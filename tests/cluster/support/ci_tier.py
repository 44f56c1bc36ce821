"""Chooses the tests with real processes that CI runs after the first tier, without sanitizers.

CI runs every test in tests/guards.txt, and then as many other files as fit into BUDGET, beginning with the
cheapest. The choice depends only on committed files, so one commit always runs the same tests.
Run this file to check those lists. With --list, it also prints the choice.
"""
import sys

import costs
import inventory

SUITES = "cluster", "clients", "faults"
BUDGET = 1860  # In the seconds of price(). tests/README.md says how long that takes.
WAITING_TESTS_PER_CORE = 8
# These need an idle machine, versions of etcd that take minutes to build, the build with planted faults,
# or clients that only `tools/deps.sh test` installs.
NEVER = {"clients/test_javascript", "clients/test_keycloak", "clients/test_sdks",
         "cluster/test_05_latency", "cluster/test_09_memory", "cluster/test_12_standstill",
         "cluster/test_etcd_versions", "cluster/test_failover_upgrade",
         "faults/test_frozen", "faults/test_planted", "faults/test_speed", "faults/test_machine_speed"}


def price(cost):
    """A test that mostly waits still occupies one of the runner's jobs."""
    return max(cost.cpu, cost.elapsed / WAITING_TESTS_PER_CORE)


def files(top):
    return [f"{suite}/{name}" for suite in SUITES for name in inventory.files_in(top / suite)]


def _covers(names, name):
    return bool(names) and inventory.is_among(name, names)


def _after_first_tier(top, names):
    quick = [f"{suite}/{name}" for suite in SUITES for name in inventory.quick(top / suite)]
    return [name for name in names if not _covers(quick, name)]


def guards(top):
    return _after_first_tier(top, costs.lines_of(top / "guards.txt"))


def choose(top=costs.TESTS, budget=BUDGET):
    """Returns names such as "cluster/test_ls". A test without a cost is chosen; problems() reports it."""
    known = costs.read(top)

    def price_of(name):
        return price(known[name]) if name in known else 0

    chosen = guards(top)
    others = set(_after_first_tier(top, files(top))) - set(chosen) - NEVER
    for file in sorted(others, key=lambda name: (price_of(name), name)):
        with_file = [name for name in chosen if not _covers([file], name)] + [file]
        if sum(map(price_of, with_file)) <= budget:
            chosen = with_file
    return sorted(chosen)


def problems(top=costs.TESTS, budget=BUDGET):
    known = costs.read(top)
    measured = sorted({name.split(".")[0] for name in known})  # Some files generate their methods.
    unknown = set()
    for list_name, names in ("guards.txt", costs.lines_of(top / "guards.txt")), ("costs.txt", measured):
        for name in names:
            suite, _, test = name.partition("/")
            if suite not in SUITES or not inventory.exists(top / suite, test):
                unknown.add(name)
                yield (f"{top / list_name} lists {name}, which does not exist. Correct or remove that line. "
                       "A name has no feature folder, as in cluster/test_ls.")
    for name in sorted({*files(top), *guards(top)} - known.keys() - NEVER - unknown):
        suite, _, test = name.partition("/")
        yield (f"{top}/costs.txt has no cost for {name}. To add it, run "
               f"'python3 tests/{suite}/run.py {test} | python3 tests/cluster/support/costs.py'.")
    needed = sum(price(known[name]) for name in guards(top) if name in known)
    if needed > budget:
        yield (f"The tests in {top}/guards.txt cost {needed:.0f} seconds, but CI has {budget}. Make a test "
               "cheaper, or list single methods instead of a file.")


if __name__ == "__main__":
    if sys.argv[1:] == ["--list"]:
        print(*choose(), sep="\n")
    elif sys.argv[1:]:
        sys.exit("Usage: ci_tier.py [--list]")
    sys.exit("\n".join(problems()) or None)
