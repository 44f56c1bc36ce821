"""Says where the programs under test are, and whether they have a sanitizer in them."""
import os

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
BIN = os.path.abspath(os.environ.get("LARDER_BIN") or os.path.join(ROOT, "bin"))
SANITIZED = "/san-" in BIN
SLOW = 5 if SANITIZED else 1  # how much longer things may take
