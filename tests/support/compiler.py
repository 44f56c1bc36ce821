"""Compiles the tests' small C programs and libraries with the compiler that builds larder."""
import functools

from built_programs import ROOT
from command_runner import run_command


@functools.cache
def compiler():
    """Returns the words of the compiler's command."""
    return run_command(ROOT + "/tools/internal/find-compiler.sh").stdout.split()


def compile_c(*arguments):
    run_command(*compiler(), "-std=gnu23", *arguments)
