"""Copies a file with AWS's CRT client. It runs in the environment `crt` of tools/internal/clients.sh.

Usage: crt_copy.py GET|PUT HOST:PORT /BUCKET/NAME FILE
"""
import os
import sys

from awscrt import auth, http, s3


def main(method, host, path, file):
    region = os.environ["AWS_DEFAULT_REGION"]
    client = s3.S3Client(region=region, tls_mode=s3.S3RequestTlsMode.DISABLED, part_size=5 << 20,
                         throughput_target_gbps=1.0,  # Otherwise, it may look up the type of machine.
                         credential_provider=auth.AwsCredentialsProvider.new_environment())
    request = http.HttpRequest(method, path, http.HttpHeaders([("Host", host)]))
    if method == "PUT":
        request.headers.add("Content-Length", str(os.path.getsize(file)))
        transfer = client.make_request(type=s3.S3RequestType.PUT_OBJECT, request=request, send_filepath=file)
    else:
        transfer = client.make_request(type=s3.S3RequestType.GET_OBJECT, request=request, recv_filepath=file)
    transfer.finished_future.result()
    # The client's threads must end before the interpreter does.
    stopped = client.shutdown_event
    del transfer, client
    stopped.wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
