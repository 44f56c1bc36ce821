"""The shapes that MinIO's service has in applications' Compose files. test_compose.py runs them.

Every service has the access key `app` with the secret key `change-me`. It need not say so in the same way.
"""
import dataclasses

KEY = "-e MINIO_ROOT_USER=app -e MINIO_ROOT_PASSWORD=change-me"
OLD_KEY = "-e MINIO_ACCESS_KEY=app -e MINIO_SECRET_KEY=change-me"
SERVER = "server /data --console-address :9001"
LIVE = "curl -f http://localhost:9000/minio/health/live"
ALIAS = "mc alias set s3 http://localhost:9000 app change-me"


@dataclasses.dataclass
class Service:
    """`options` and `command` are the arguments of `docker run`, before and after the image."""
    options: str = KEY + " -v named:/data"
    command: str = SERVER
    script: str = ""  # If this is given, it replaces the entry point and the command, and sh runs it.
    host: str = ""  # Prepares the host's directory. As with Docker, ./data exists and belongs to root.
    check: str = LIVE  # The health check, which sh runs in the container.
    inside: str = ""  # Runs in the healthy container, as with `docker exec` or `post_start`.
    init: str = ""  # Runs in another container of the same image.
    once: bool = False  # As on MinIO, `inside` or `init` fails at the second start, as its bucket exists.
    buckets: str = ""
    public: str = ""  # A key that anyone must be able to download.
    stays_closed: bool = False  # If the owner closes that key's bucket, the second start does not reopen it.
    port: int = 9000

    @property
    def url(self):
        return f"http://localhost:{self.port}"


SERVICES = {
    # --- Health checks ---
    "curl": Service(),
    "mc_ready": Service(check="mc ready local"),
    "mc_ready_on_a_host_directory": Service(KEY + " -v ./data:/data", check="mc ready local"),
    "mc_ping": Service(KEY + " -v ./data:/data -e MC_HOST_LOCAL=http://app:change-me@localhost:9000",
                       check="mc ping local --count 1"),
    "mc_ls": Service(check=f"{ALIAS} && mc --insecure --no-color --json ls s3"),
    "mc_ls_with_the_syntax_of_bash": Service(
        check=f'{ALIAS} && [[ "$(mc ls s3 --debug 2>&1)" =~ "HTTP/1.1 200 OK" ]]'),
    "mc_admin": Service(
        check=f"{ALIAS} && mc admin info s3", buckets="own", once=True,
        inside="mc admin user add s3 user its-secret && mc admin policy attach s3 readwrite --user user && "
               "mc alias set user http://localhost:9000 user its-secret && mc mb user/own"),
    "wget": Service(check="wget -q --spider http://localhost:9000/minio/health/ready"),
    "tcp_from_bash": Service(check="timeout 60 bash -c ':> /dev/tcp/127.0.0.1/9000'"),
    "tcp_from_sh": Service(check="exec 3<>/dev/tcp/localhost/9000"),
    "health_of_the_console": Service(
        KEY, script="mkdir -p /data/part{1..3} && /opt/bin/minio server /data --console-address :7001",
        check="curl -f http://localhost:7001/minio/health/live", buckets="part1 part2 part3"),

    # --- Volumes, users and variables ---
    "volume_in_a_variable": Service(KEY + " -e MINIO_VOLUMES=/mnt/objects -v ./data:/mnt/objects",
                                    command="server --address :9000 --console-address :9001",
                                    check="mc ready local"),
    "former_variables": Service(OLD_KEY + " -v ./data:/data", command="server --compat /data"),
    "configuration_volume": Service(OLD_KEY + " -v ./data:/data -v ./config:/root/.minio",
                                    command="minio -C /root/.minio/ server /data", host="mkdir config"),
    "no_certificate_yet": Service(KEY + " -v named:/data -v ./certs:/certs:ro",
                                  command=SERVER + " --certs-dir /certs", host="mkdir -m 700 certs"),
    "directory_without_a_volume": Service(KEY, command="server /objects --address :9100", port=9100,
                                          check="curl -f localhost:9100/minio/health/live"),
    "user_of_the_host": Service(KEY + " --user 1000:1000 -v ./data:/data", host="chown 1000:1000 data",
                                inside=f"{ALIAS} && mc mb s3/builds", buckets="builds", once=True),
    "directory_of_another_user": Service(KEY + " -v ./data:/data", host="chown 1000:1000 data"),
    "private_secrets": Service(
        "-v named:/data -v ./secrets:/run/secrets:ro -e MINIO_ROOT_USER_FILE=/run/secrets/user "
        "-e MINIO_ROOT_PASSWORD_FILE=password",
        host="mkdir secrets; umask 077; echo app >secrets/user; echo change-me >secrets/password"),
    "file_of_variables": Service(
        "-v ./data:/mnt/disk -v ./env:/etc/minio.env -e MINIO_CONFIG_ENV_FILE=/etc/minio.env",
        command="server --console-address :9090",
        host="printf '%s\\n' MINIO_ROOT_USER=app 'MINIO_ROOT_PASSWORD=\"change-me\"' "
             "MINIO_VOLUMES=/mnt/disk >env"),
    "read_only_variables_of_user_900": Service(
        "-v ./data:/data -v ./env:/etc/minio.env:ro -e MINIO_CONFIG_ENV_FILE=/etc/minio.env",
        host="printf '%s\\n' MINIO_ROOT_USER=app MINIO_ROOT_PASSWORD=change-me >env; chown 900 env"),
    "no_command": Service(KEY + " -e MINIO_DEFAULT_BUCKETS=one,two -v ./data:/bitnami/minio/data",
                          command="",
                          inside="test -e /bitnami/minio/data/members.json", buckets="one two"),
    "default_bucket_with_a_permission": Service(KEY + " -e MINIO_DEFAULT_BUCKETS=one:public,two", command="",
                                                buckets="one two", public="one/a", stays_closed=True),
    "password_with_spaces": Service(
        "-e MINIO_ROOT_USER=owner -e 'MINIO_ROOT_PASSWORD=open  sesame 100%' -v named:/data",
        check="mc alias set s3 http://localhost:9000 owner 'open  sesame 100%'", buckets="cave", once=True,
        inside="mc mb s3/cave; mc admin user add s3 app change-me; "
               "mc admin policy attach s3 readwrite --user app"),
    "own_mc_and_entry_point": Service(
        KEY + " -v ./own:/usr/bin/mc:ro -v ./own:/usr/bin/docker-entrypoint.sh:ro",
        host="printf '#!/bin/sh\\necho own\\n' >own; chmod +x own", inside='test "$(mc)" = own'),

    # --- Buckets from mkdir ---
    "mkdir": Service(KEY + " -v ./data:/data", script=f"mkdir -p /data/media && minio {SERVER}",
                     buckets="media"),
    "mkdir_and_minios_entry_point": Service(
        script=f"mkdir -p /data/files && exec /usr/bin/docker-entrypoint.sh minio {SERVER}", buckets="files"),
    "mkdir_in_a_new_tree": Service(
        KEY,
        script="mkdir -p /mail/spool/in-box /mail/spool/out-box; docker-entrypoint.sh server /mail/spool",
        buckets="in-box out-box"),

    # --- Buckets from the mc in the server's container ---
    "server_in_the_background": Service(
        KEY + " -v ./data:/data", buckets="default",
        script=f"/usr/bin/docker-entrypoint.sh {SERVER} & until {ALIAS}; do sleep 1; done; "
               "/bin/mc --insecure mb s3/default; wait"),
    "public_bucket_from_the_entry_point": Service(
        script=f"/usr/bin/minio {SERVER} & mc ready local; {ALIAS}; mc mb --ignore-existing s3/avatars; "
               "mc anonymous set download s3/avatars; wait", buckets="avatars", public="avatars/a"),
    "former_commands_of_mc": Service(
        inside="mc config host add s3 http://127.0.0.1:9000 app change-me --api S3v4; mc mb -p s3/shop; "
               "mc policy set public s3/shop/images", buckets="shop", public="shop/images/a"),
    "versioning_from_exec": Service(
        inside=f"{ALIAS}; /usr/bin/mc mb s3/proofs --region west; mc version enable s3/proofs",
        buckets="proofs", once=True),
    "public_bucket_if_ls_fails": Service(
        script=f"set -e; minio {SERVER} & {ALIAS}; if ! mc ls s3/site; then mc mb s3/site; "
               "mc anonymous set download s3/site; fi; wait",
        buckets="site", public="site/a", stays_closed=True),
    "public_bucket_if_mb_succeeds": Service(
        script=f"minio {SERVER} & {ALIAS}; mc mb s3/site && mc anonymous set download s3/site; wait",
        buckets="site", public="site/a", stays_closed=True),
    "files_from_exec": Service(
        inside=f"{ALIAS}; mc mb -p s3/files; mc cp /etc/passwd s3/files/a; echo b | mc pipe s3/files/b; "
               "mc rm s3/files/b; mc mirror --overwrite s3/files /tmp/copy; cmp /etc/passwd /tmp/copy/a; "
               "test $(mc ls s3/files | wc -l) = 1", buckets="files"),
    "backup_into_a_directory_of_root": Service(
        KEY + " -v named:/data -v ./backup:/backup", host="mkdir -m 700 backup; echo a >backup/a",
        inside=f"{ALIAS}; mc mb -p s3/files; mc mirror --overwrite /backup s3/files; rm /backup/a; "
               "mc mirror s3/files /backup; grep a /backup/a; test -z $(find /tmp/mc-900 ! -user 900)",
        buckets="files"),
    "policy_from_a_pipe_of_root": Service(
        inside=f"{ALIAS}; mc admin policy info s3 readonly --policy-file /tmp/policy; "
               "cat /tmp/policy | mc admin policy create s3 one /dev/stdin; "
               "mc admin policy create s3 two <(cat /tmp/policy)"),
    "read_only_without_tmp": Service(KEY + " --read-only --user 900 --cap-drop ALL -v named:/data",
                                     check="mc ready local", inside=f"{ALIAS}; mc mb -p s3/one",
                                     buckets="one"),

    # --- Init containers ---
    "init_with_a_public_bucket": Service(
        KEY + " -e MINIO_DOMAIN=minio -v ./data:/data", buckets="lake", public="lake/a", once=True,
        stays_closed=True,
        init=f"until {ALIAS}; do sleep 1; done; mc mb s3/lake; mc anonymous set public s3/lake"),
    "init_that_starts_afresh": Service(
        OLD_KEY + " -v ./data:/minio_data", command="server /minio_data", buckets="parts", once=True,
        init=f"{ALIAS}; mc rm -r --force s3/parts || true; mc mb --quiet s3/parts"),
    "init_with_versions_and_expiry": Service(
        init=f"{ALIAS}; mc ready s3; mc ls s3/archive || mc mb s3/archive; mc version enable s3/archive; "
             "mc ilm rule add --noncurrent-expire-days 90 s3/archive", buckets="archive"),
    "init_with_files_and_a_user": Service(
        init=f"{ALIAS}; mc mb -p s3/seed; mc mirror /etc/skel s3/seed --exclude .keep; "
             "mc admin user add s3 worker worker-secret; mc admin policy attach s3 readwrite --user worker",
        buckets="seed"),
}
