#!/bin/sh
# Sends one request with curl. test_native_clients.py describes the arguments.
method=$1 url=$2 source=$3 header=${4:-}

# curl 7.81 cannot print a header with --write-out.
curl -sSL --dump-header headers -X "$method" ${source:+-T "$source"} ${header:+-H "$header"} \
    ${ACCOUNT:+-u "$ACCOUNT"} "$url" || exit
tr -d '\r' <headers |
    awk '/^HTTP/ { status = $2; etag = "" } /^ETag:/ { etag = $2 } END { print status, etag }' >&2
