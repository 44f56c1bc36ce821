#!/bin/bash
# The command of the image `minio` if a service gives none. That is usual with Bitnami's image of MinIO,
# which has its own directory and variables.
set -euo pipefail
volumes=/data
[[ ! -d /bitnami ]] || volumes=/bitnami/minio/data
export MINIO_VOLUMES=${MINIO_VOLUMES:-${MINIO_DATA_DIR:-$volumes}}
export MINIO_ADDRESS=${MINIO_ADDRESS:-:${MINIO_API_PORT_NUMBER:-9000}}
export MINIO_CONSOLE_ADDRESS=${MINIO_CONSOLE_ADDRESS:-:${MINIO_CONSOLE_PORT_NUMBER:-9001}}
export LARDER_BUCKETS=${LARDER_BUCKETS:-${MINIO_DEFAULT_BUCKETS-}}

# That image looks for a certificate in /certs, whatever MINIO_SCHEME says.
certs=/certs scheme=${MINIO_SCHEME:-http} options=()
if [[ ${scheme,,} != http && ${scheme,,} != https ]]; then
    echo "larder: MINIO_SCHEME must be http or https" >&2
    exit 2
elif [[ ${scheme,,} == https && ! -e $certs/public.crt ]]; then
    echo "larder: MINIO_SCHEME is https, but $certs/public.crt is missing or out of reach. Mount a" \
        "directory with public.crt and private.key on $certs" >&2
    exit 2
fi
[[ ! -e $certs ]] || options=(--certs-dir "$certs")
unset MINIO_SCHEME MINIO_DATA_DIR MINIO_API_PORT_NUMBER MINIO_CONSOLE_PORT_NUMBER MINIO_DEFAULT_BUCKETS
exec minio server "${options[@]}"
