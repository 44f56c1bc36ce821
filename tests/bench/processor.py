"""Describes this computer's processor for the reports."""
import os
from pathlib import Path


def describe():
    """The rates of large objects depend on the instructions that speed up TLS and checksums."""
    lines = (line.partition(":") for line in Path("/proc/cpuinfo").read_text().splitlines())
    fields = {name.strip(): value.strip() for name, _, value in lines}
    flags = set((fields.get("flags") or fields.get("Features", "")).split())  # x86 and Arm differ.
    model = fields.get("model name") or f"{os.uname().machine} processor"
    if "cpu family" in fields:  # A virtual machine's model name often omits the generation.
        model += f" (family {fields['cpu family']}, model {fields.get('model')})"
    clock = f"{float(fields['cpu MHz'].removesuffix('MHz')) / 1000:.2f} GHz" if "cpu MHz" in fields else None
    return (f"{model}, {clock or 'unknown clock'}, {len(os.sched_getaffinity(0))} cores, "
            f"{'with' if 'vaes' in flags else 'without'} VAES, "
            f"{'with' if flags & {'sha_ni', 'sha2'} else 'without'} SHA instructions")
