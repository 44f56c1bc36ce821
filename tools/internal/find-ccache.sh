#!/bin/sh
# Prints "ccache" if it is installed and can write to its directory, and otherwise nothing. Some versions
# of ccache fail without that directory, and a missing cache must only cost time.
directory=$(ccache --get-config cache_dir 2>/dev/null) || exit 0
if mkdir -p "$directory" 2>/dev/null && [ -w "$directory" ]; then
    echo ccache
fi
