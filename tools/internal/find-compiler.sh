#!/bin/sh
# Prints the compiler that builds larder. That is CC if it is set, and otherwise the first of cc, gcc-16 and
# clang-22 that is new enough. If there is no such compiler, the script says what to install, and fails.
set -u

is_new_enough()
{
    printf '#if __GNUC__ < 16 && __clang_major__ < 22\n#error\n#endif\n' | $1 -E - >/dev/null 2>&1
}

needed="larder needs GCC 16 or clang 22, or a later release"
if [ "${CC:-}" ]; then
    is_new_enough "$CC" && echo "$CC" && exit
    echo "$needed, but CC names '$CC', which is older or missing. Install such a compiler and name it in CC," \
        "or unset CC and run 'tools/deps.sh build'." >&2
    exit 1
fi

for compiler in cc gcc-16 clang-22; do
    is_new_enough $compiler && echo $compiler && exit
done
echo "$needed, and found neither. 'tools/deps.sh build' installs the package gcc-16 or clang-22 if apt has" \
    "one. Otherwise install such a compiler yourself, and name it in CC." >&2
exit 1
