"""Makes contents for large objects that take little space in a fixture."""
import random

NOISE_SIZE = 4093  # With the number, a piece has 4,097 bytes, so it is aligned with no block or part.


def compressible(seed, size):
    """Returns numbered repetitions of some noise. The numbers reveal a piece that is in the wrong place."""
    noise = random.Random(seed).randbytes(NOISE_SIZE)
    return b"".join(number.to_bytes(4, "big") + noise for number in range(size // NOISE_SIZE + 1))[:size]
