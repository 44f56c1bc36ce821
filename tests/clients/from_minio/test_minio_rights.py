"""Random policies give the same verdicts on a real MinIO, and on larder after an import.

To try other setups, set RIGHTS_SEEDS to a range such as 100-150.

A *verdict* says whether a request was allowed. Each seed N has the bucket seedN with a bucket policy, and the
user user-seedN with a policy of its own. Three *senders* try each request: an anonymous client, that user and
root. larder must never allow more than MinIO. It may refuse more only if the import has *named* the
difference in its output; see INTENDED. In the lists of random choices, an item that is repeated is more
likely.
"""

import collections
import io
import itertools
import json
import random
import re
import zipfile
from typing import NamedTuple

import imported_users
from access import file_with
from harness import ClusterTest, free_port, md5
from imported_users import SECRET, USER, ImportsUsers, group
from importing import tagging
from real_minio import Minio, seeds
from s3 import S3, b64, endpoint_of
from s3_stores import ROOT
from sessions import Session, assume_role

ADMIN = "/minio/admin/v3/"
WITH_LOCK = {"x-amz-bucket-object-lock-enabled": "true"}

ACTIONS = [
    *["*", "GetObject", "GetObject", "PutObject", "DeleteObject", "ListBucket"] * 3,
    *"Get* Put* Delete* List* GetObject* GetObjectVersion DeleteObjectVersion ListBucketVersions".split(),
    *"GetObjectTagging GetObjectVersionTagging PutObjectTagging DeleteObjectTagging".split(),
    *"GetObjectAttributes GetObjectVersionAttributes GetBucketPolicy PutBucketPolicy".split(),
    *"GetBucketLocation ListBucketMultipartUploads GetBucketVersioning GetObjectAcl".split(),
    *"PutObjectLegalHold PutObjectRetention".split(),
]
ACLS_ON = (b"<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>"
           b"</OwnershipControls>")
OBJECTS = ["/*", "/*", "/*", "/open/*", "/private/*", "/*/a", "/${aws:username}/*", "/priv?te/a"]
SITE = "https://example.org/"
CONDITIONS = [
    {"StringLike": {"aws:Referer": [SITE + "*"]}},
    {"StringLike": {"aws:Referer": "*"}},
    {"StringNotLike": {"aws:Referer": [SITE + "*", ""]}},
    {"StringNotEquals": {"aws:Referer": SITE}},
    {"Null": {"aws:Referer": True}},
    {"Null": {"aws:Referer": False}},
    {"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}},
    {"NotIpAddress": {"aws:SourceIp": ["10.0.0.0/8"]}},
    {"Bool": {"aws:SecureTransport": "false"}},
    {"DateLessThan": {"aws:CurrentTime": "2099-01-01T00:00:00Z"}},
    {"DateGreaterThanEquals": {"aws:CurrentTime": "2099-01-01T00:00:00+02:00"}},
    {"NumericGreaterThan": {"aws:EpochTime": 1000}},
    {"NumericGreaterThan": {"s3:signatureAge": 600000}},
    {"NumericLessThan": {"s3:signatureAge": "600000"}},
    {"StringEquals": {"aws:principaltype": "Anonymous"}},
    {"StringNotEquals": {"aws:principaltype": "User"}},
    {"StringLike": {"aws:username": "user-*"}},
    {"StringEquals": {"s3:signatureversion": "AWS4-HMAC-SHA256"}},
    {"StringNotEquals": {"s3:authType": "REST-HEADER"}},
    {"StringEquals": {"s3:versionid": ""}},
    {"StringLike": {"s3:prefix": ["open/*", ""]}},
    {"StringNotLike": {"s3:prefix": "${aws:username}/*"}},
    {"ForAllValues:StringEquals": {"s3:prefix": "open/"}},
    {"ForAllValues:StringNotEquals": {"s3:prefix": "open/"}},
    {"ForAnyValue:StringLike": {"s3:prefix": "o*"}},
    {"NumericLessThanEquals": {"s3:max-keys": 10}},
    {"NumericNotEquals": {"s3:max-keys": 5}},
    {"StringEquals": {"s3:x-amz-storage-class": "STANDARD"}},
    {"StringEquals": {"aws:groups": "staff"}},
]
BY_TAG = [
    {comparison: {key: value}}
    for comparison in ("StringEquals", "StringNotEquals")
    for key, value in (("s3:ExistingObjectTag/k", "1"), ("s3:RequestObjectTag/a", "b"))
]


class Difference(NamedTuple):
    requests: str  # a pattern for the beginning of "SENDER: REQUEST"
    words: str  # what the import prints about it
    reason: str


# larder may refuse a request that MinIO allows only if the import has named it.
INTENDED = [
    Difference(requests=".* (ACL|logging)", words="requests for ACLs",
               reason="MinIO checks the actions for the policy instead."),
    Difference(requests="anonymous: upload with tags", words="uploads with tags",
               reason="As on AWS, the tags need s3:PutObjectTagging."),
    Difference(requests="anonymous: copy tagged", words="copies of tagged objects",
               reason="As on AWS, a copy reads and sets the tags."),
    Difference(requests="anonymous: detect a missing", words="missing objects",
               reason="As on AWS, only a listing reveals what is missing."),
    Difference(requests=".* (legal hold|retention)", words="that set a lock",
               reason="Nobody may be able to undo a lock."),
    Difference(requests=".* version", words="requests for versions",
               reason="MinIO ignores most of the actions for versions."),
    Difference(requests="anonymous: (put tags|get attributes|copy)", words="condition on tags",
               reason="The stores see different tags."),
    Difference(requests="user", words="condition on tags",
               reason="The policy must allow a request with MinIO's and with AWS's meaning."),
    Difference(requests="user: (?!get with referer)", words="lack a value",
               reason="The condition must hold on MinIO and on AWS."),
    Difference(requests="anonymous", words="cannot evaluate",
               reason="The import leaves out such an Allow, and widens such a Deny."),
]


def draw_statement(rng, bucket, effect, has_principal):
    arn = "arn:aws:s3:::" + bucket
    resources = [arn + rng.choice(OBJECTS) for _ in range(rng.choice((1, 1, 2)))]
    actions = ["s3:" + action for action in rng.sample(ACTIONS, rng.choice((1, 1, 2, 4)))]
    resource_element = "NotResource" if rng.random() < 0.05 else "Resource"
    if rng.random() < 0.7:
        resources.append(arn)
    statement = {"Effect": effect, "Action": actions, resource_element: resources}

    if rng.random() < 0.1:  # MinIO cannot store a statement that has only NotAction.
        statement.update(Action=["s3:*"], NotAction=statement["Action"])
    if has_principal:
        statement["Principal"] = rng.choice(["*"] * 8 + [{"AWS": ["*", "ann"]}, {"AWS": "user-" + bucket}])
    if rng.random() < 0.4:
        statement["Condition"] = rng.choice(CONDITIONS) | rng.choice([{}, {}, rng.choice(CONDITIONS)])
    elif rng.random() < 0.2:
        statement["Condition"] = rng.choice(BY_TAG)
    return statement


def draw_policy(rng, bucket, has_principal):
    effects = ["Allow"] * rng.randint(1, 3) + ["Deny"] * rng.randint(0, 2)
    statements = [draw_statement(rng, bucket, effect, has_principal) for effect in effects]
    if rng.random() < 0.01:
        statements = []
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def content_md5(body):
    return {"content-md5": b64(bytes.fromhex(md5(body)))}


def bulk_delete(s3, bucket, name, version_element=""):
    body = f"<Delete><Object><Key>{name}</Key>{version_element}</Object></Delete>".encode()
    return s3.post(bucket, body, content_md5(body), delete="")


def is_locked(bucket):
    """The buckets of odd seeds have object lock."""
    return bucket[-1] in "13579"


def send_requests(s3, bucket, versions):
    """Yields names and responses. Only the last two requests can change a later verdict."""
    attributes = {"x-amz-object-attributes": "ETag"}
    public = {"x-amz-acl": "public-read"}
    for folder in "open", "private":
        key = f"{bucket}/{folder}/a"
        new = f"{bucket}/{folder}/new"
        for kind, query in ("", {}), (" version", {"versionId": versions[key]}):
            yield f"get{kind} in {folder}", s3.get(key, **query)
            yield f"get attributes{kind} in {folder}", s3.get(key, attributes, attributes="", **query)
            yield f"get tags{kind} in {folder}", s3.get(key, tagging="", **query)
        yield f"get with referer in {folder}", s3.get(key, {"referer": SITE})
        yield f"upload in {folder}", s3.put(new, b"")
        yield f"delete version in {folder}", s3.delete(new, versionId="null")
        yield f"delete in {folder}", s3.delete(new)

    key = bucket + "/private/a"
    new = bucket + "/open/new"
    yield "get presigned", s3.get(key, expires=60)
    # A client can learn that an object is missing from a 404, or from either listing.
    missing = s3.get(bucket + "/open/missing")
    listings = s3.get(bucket), s3.get(bucket, prefix="open/missing")
    listing = min(listings, key=lambda response: response.status)
    yield "detect a missing object", missing if missing.status == 404 else listing
    yield "put tags", s3.put(bucket + "/open/b", tagging(b"2"), tagging="")
    yield "upload with tags", s3.put(new, b"", {"x-amz-tagging": "a=b", **public})
    yield "upload to home", s3.put(f"{bucket}/user-{bucket[1:]}/a", b"")
    yield "copy", s3.copy(key, new)
    yield "copy tagged", s3.copy(bucket + "/open/a", new)
    if is_locked(bucket):
        checksum = content_md5(b"")
        until = "2099-01-01T00:00:00Z"
        hold = {"x-amz-object-lock-legal-hold": "ON"}
        retention = {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": until}
        yield "upload with legal hold", s3.put(bucket + "/open/held", b"", checksum | hold)
        yield "upload with retention", s3.put(bucket + "/open/held", b"", checksum | retention)
    yield "delete tags", s3.delete(bucket + "/open/b", tagging="")
    yield "bulk delete", bulk_delete(s3, bucket, "private/new")
    yield "delete version of a list", bulk_delete(s3, bucket, "private/new", "<VersionId>null</VersionId>")
    yield "list", s3.get(bucket)
    yield "list a folder", s3.get(bucket, prefix="open/", max_keys=5)
    for setting in "versions", "uploads":
        yield "list " + setting, s3.get(bucket, **{setting: ""})
    for setting in "location", "policy", "logging":
        yield "read " + setting, s3.get(bucket, **{setting: ""})
    yield "get object ACL", s3.get(key, acl="")
    yield "get bucket ACL", s3.get(bucket, acl="")
    yield "put object ACL", s3.put(bucket + "/open/b", None, public, acl="")
    yield "put bucket ACL", s3.put(bucket, None, public, acl="")


def send_without_sharing(*args):
    """Omits the last two of send_requests(), which make things public, so that senders can take turns."""
    for name, response in send_requests(*args):
        yield name, response
        if name == "get bucket ACL":
            return


def policy_by_tag(effect, comparison, key):
    """Returns a function that works like draw_policy(). Its policy allows or denies the object `tagged`,
    depending on the condition key, and always allows the object `copy`."""
    def draw(_rng, bucket, has_principal):
        def statement(effect, name):
            result = {"Effect": effect, "Action": "s3:*", "Resource": f"arn:aws:s3:::{bucket}/{name}"}
            if has_principal:
                result["Principal"] = "*"
            return result

        by_tag = statement(effect, "tagged") | {"Condition": {comparison: {key: "1"}}}
        # A Deny has an effect only on requests that another statement allows.
        unconditional = statement("Allow", "*" if effect == "Deny" else "copy")
        return json.dumps({"Version": "2012-10-17", "Statement": [by_tag, unconditional]})
    return draw


def send_tag_requests(root):
    """Returns a function that works like send_requests(). `root` restores the tags for each request."""
    def send(s3, bucket, _):
        key = bucket + "/tagged"
        replace = {"x-amz-tagging-directive": "REPLACE"}

        def copy(headers):
            return s3.put(bucket + "/copy", None, {"x-amz-copy-source": key} | headers)

        requests = {"get": lambda: s3.get(key), "get tags": lambda: s3.get(key, tagging=""),
                    "delete tags": lambda: s3.delete(key, tagging=""), "delete": lambda: s3.delete(key),
                    "upload": lambda: s3.put(key, b""), "copy": lambda: copy({})}
        for value in "1", "2":
            tags = {"x-amz-tagging": "k=" + value}
            body = f"<Tagging><TagSet><Tag><Key>k</Key><Value>{value}</Value></Tag></TagSet></Tagging>"
            requests |= {
                "upload " + value: lambda tags=tags: s3.put(key, b"", tags),
                "copy ignoring " + value: lambda tags=tags: copy(tags),
                "copy setting " + value: lambda tags=tags: copy(tags | replace),
                "begin upload " + value: lambda tags=tags: s3.post(key, b"", tags, uploads=""),
                "put tags " + value: lambda body=body: s3.put(key, body.encode(), tagging=""),
            }
        for stored in "1", "2":
            for name, request in requests.items():
                restored = root.put(key, b"", {"x-amz-tagging": "k=" + stored})
                assert restored.status == 200
                yield f"{name} on {stored}", request()
    return send


def named_differences(output):
    """Returns the subject and the requests of each line that names refused requests."""
    return re.findall(r"^  (.*?): (.*?(?:anonymous|requests|uploads) .*?): ", output, re.MULTILINE)


class Rights(ImportsUsers, ClusterTest):
    """`self.source` is MinIO's root user, and `self.larder` is larder's."""

    maxDiff = None

    def put_first_accepted_policy(self, draw, path, **query):
        """Draws policies until MinIO accepts one, and returns it."""
        for _ in range(200):
            policy = draw()
            if self.source.put(path, policy.encode(), **query).status in (200, 204):
                return policy
        self.fail("MinIO accepts none of the policies")

    def create_bucket_and_policies(self, seed, draw=draw_policy, has_versions=True):
        """Makes a bucket and a user's policy on MinIO, and returns the policies by sender."""
        rng = random.Random(seed)
        name = f"seed{seed}"
        versioning = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.expect(self.source.put("/" + name, b"", WITH_LOCK if is_locked(name) else {}), 200)
        if has_versions:
            self.expect(self.source.put("/" + name, versioning, versioning=""), 200)
        self.expect(self.source.put(f"/{name}/open/a", b"a", {"x-amz-tagging": "k=1"}), 200)
        for key in "open/b", "private/a":
            self.expect(self.source.put(f"/{name}/{key}", b"a"), 200)
        return {
            "anonymous": self.put_first_accepted_policy(
                lambda: draw(rng, name, has_principal=True), "/" + name, policy=""),
            "user": self.put_first_accepted_policy(
                lambda: draw(rng, name, has_principal=False), ADMIN + "add-canned-policy", name="of-" + name),
            "root": "",
        }

    def add_users(self, buckets, policies=()):
        """Gives each bucket a user, and returns the path of MinIO's export. The user has the policy
        of-BUCKET, unless `policies` names others for that bucket."""
        attached = {name: "of-" + name for name in buckets} | dict(policies)
        parts = {
            "users": {"user-" + name: {"secretKey": SECRET, "status": "enabled"} for name in buckets},
            "user_mappings": {"user-" + name: {"version": 1, "policy": attached[name]} for name in buckets},
        }
        return self.import_on_minio(parts)

    def import_on_minio(self, parts):
        """Loads users, groups and their policies into MinIO, and returns the path of MinIO's export."""
        content = io.BytesIO()
        with zipfile.ZipFile(content, "w") as archive:
            for name, part in parts.items():
                archive.writestr(f"iam-assets/{name}.json", json.dumps(part))
        self.expect(self.source.put(ADMIN + "import-iam", content.getvalue()), 200)
        return self.export_from_minio()

    def export_from_minio(self):
        export = self.expect(self.source.get(ADMIN + "export-iam"), 200)
        return file_with(export.body)

    def verdicts(self, root, bucket, send=send_requests, clients=None):
        """Returns whether each "SENDER: REQUEST" is allowed by the store of which `root` is a client."""
        keys = [f"/{bucket}/{folder}/a" for folder in ("open", "private")]
        versions = {key: self.expect(root.head(key), 200).headers.get("x-amz-version-id", "null")
                    for key in keys}
        senders = {"anonymous": None, "user": ("user-" + bucket, SECRET), "root": root.account}
        clients = clients or {sender: S3(root.port, account) for sender, account in senders.items()}

        verdicts = {}
        for sender, s3 in clients.items():
            for name, response in send(s3, "/" + bucket, versions):
                self.assertIn(response.status, (200, 204, 403, 404, 405, 501), (name, response))
                verdicts[f"{sender}: {name}"] = b"<Code>AccessDenied" not in response.body

                # The next request publishes an object, which MinIO does not implement. In larder, the
                # policies decide on it only if ACLs are turned on.
                if root is self.larder and name == "get bucket ACL":
                    self.expect(root.put("/" + bucket, ACLS_ON, ownershipControls=""), 200)
            if root is self.larder:
                self.expect(root.delete("/" + bucket, ownershipControls=""), 204)
        return verdicts

    def is_named(self, request, bucket, output, policy=None):
        """Returns whether the import's output announces that larder refuses this request."""
        if request.startswith("user") and re.search(f"'user-{bucket}'.* was not imported", output):
            return True

        sender, _, _ = request.partition(":")
        if sender == "anonymous":
            subject = bucket
        elif sender == "user":
            subject = f"the policy '{policy or 'of-' + bucket}'"
        else:
            return False  # Nothing excuses a refusal of root.
        return any(re.match(row.requests, request) and re.search(f"  {subject}: .*{row.words}", output)
                   for row in INTENDED)

    def setUp(self):
        super().setUp()
        self.minio = Minio(self)
        self.source = self.minio.s3
        self.master = self.new_cluster(**self.options("--s3", str(free_port()))).master
        self.larder = endpoint_of(self.master, account=ROOT)

    def test_random_policies(self):
        setups = {f"seed{seed}": self.create_bucket_and_policies(seed) for seed in seeds("1-12,332,374,416")}
        export = self.add_users(setups)

        # The import exits with 1 if a user's policy tests aws:groups, a key that larder lacks.
        tests_groups = any("aws:groups" in policies["user"] for policies in setups.values())
        status = 1 if tests_groups else 0

        # A dry run names the same differences as the import, and the import can be repeated.
        planned = self.run_import(export, "--trust-source-ip", "--dry-run", status=status)
        output = self.run_import(export, "--trust-source-ip", status=status)
        self.assertEqual(named_differences(planned), named_differences(output))
        repeated = self.run_import(export, "--trust-source-ip", status=status)
        # These words would report a bucket policy that was not imported.
        self.assertNotIn(": the policy:", output)
        self.assertNotIn(": the policy:", repeated)

        # larder never grants more than MinIO, and refuses more only where the import has said so.
        faults = []
        agreed = set()
        for bucket, policies in setups.items():
            on_minio = self.verdicts(self.source, bucket)
            on_larder = self.verdicts(self.larder, bucket)
            for sender, policy in policies.items():
                wrong = []
                for request in (name for name in on_minio if name.startswith(sender)):
                    if on_larder[request] == on_minio[request]:
                        agreed.add((sender, on_larder[request]))
                    elif on_larder[request]:
                        wrong.append("GRANTS " + request)
                    elif not self.is_named(request, bucket, output):
                        wrong.append("refuses " + request)
                if wrong:
                    faults.append(f"{bucket}: {wrong}\n{policy}")

        self.assertEqual(len(faults), 0, "\n" + "\n".join(faults))
        # The policies both allow and refuse requests of every sender except root.
        self.assertEqual(agreed, {("anonymous", True), ("anonymous", False), ("user", True), ("user", False),
                                  ("root", True)})

    def draw_groups(self, seed, parts):
        """Adds three groups, a user and two service accounts to `parts`, the files of an export of MinIO.
        Returns all the user's policies."""
        rng = random.Random(f"groups {seed}")
        bucket = f"seed{seed}"
        user = "user-" + bucket
        inline_policy = json.loads(self.create_bucket_and_policies(seed)["user"])
        names = [f"{bucket}-{number}" for number in range(4)]
        for name in names:
            self.put_first_accepted_policy(lambda: draw_policy(rng, bucket, has_principal=False),
                                           ADMIN + "add-canned-policy", name=name)

        def attach_random_policies(part, holder, at_most):
            policies = rng.sample([*names, "readwrite"], rng.randint(0, at_most))
            if policies:
                parts[part][holder] = {"version": 1, "policy": ",".join(policies)}
            return policies

        parts["users"][user] = USER
        policies = attach_random_policies("user_mappings", user, at_most=1)

        # The groups have the same names as the first three policies. Every third seed disables one group,
        # and every sixth seed puts the user into all groups.
        for name in names[:3]:
            is_disabled = name == names[1] and seed % 3 == 0
            is_member = seed % 6 == 0 or rng.random() < 0.7
            members = [user] if is_member else []
            parts["groups"][name] = group(*members, status="disabled" if is_disabled else "enabled")
            group_policies = attach_random_policies("group_mappings", name, at_most=2)
            if is_member:
                policies += group_policies

        for name in "job-" + bucket, "narrow-" + bucket:
            parts["svcaccts"][name] = {"parent": user, "accessKey": name, "secretKey": SECRET, "status": "on"}
        parts["svcaccts"]["narrow-" + bucket]["sessionPolicy"] = inline_policy
        return policies

    def verdicts_of_member(self, root, bucket):
        """The senders are the user, its service accounts `job` and `narrow`, and a session if it gets one.
        Only `narrow` has a policy of its own."""
        clients = {kind: S3(root.port, (f"{kind}-{bucket}", SECRET)) for kind in ("user", "job", "narrow")}
        issued = assume_role(clients["user"], Version="2011-06-15")
        if issued.status == 200:
            clients["session"] = Session.of(clients["user"], Version="2011-06-15")
        return collections.defaultdict(bool, self.verdicts(root, bucket, send_without_sharing, clients))

    def is_named_for_member(self, request, bucket, output, policies):
        if request == "session: read policy":  # A temporary access key never has the admin permission.
            return True
        kind, _, name = request.partition(":")
        if kind == "narrow":
            output = output.replace(f"of the service account 'narrow-{bucket}'", f"'{policies}'")
        return (f"'{kind}-{bucket}' gets no rights" in output
                or self.is_named("user:" + name, bucket, output, policies))

    def test_random_groups(self):
        parts = collections.defaultdict(dict)
        setups = {f"seed{seed}": self.draw_groups(seed, parts) for seed in seeds("1-12")}
        self.import_on_minio(parts)
        disabled = [name for name, each in parts["groups"].items() if each["status"] == "disabled"]
        for name in disabled:
            self.expect(self.source.put(ADMIN + "set-group-status", b"", group=name, status="disabled"), 200)

        # Whether the import succeeds depends on the random policies, so None accepts both 0 and 1.
        output = self.run_import(self.export_from_minio(), "--trust-source-ip", status=None)
        self.assertRegex(output, "Groups: [1-9]")
        self.assertNotIn("gets its policies instead", output)

        # larder never grants a member more than MinIO, and refuses more only where the import has said so.
        counts = collections.Counter()
        faults = []
        for bucket, policies in setups.items():
            on_minio = self.verdicts_of_member(self.source, bucket)
            on_larder = self.verdicts_of_member(self.larder, bucket)
            policy_names = "' with '".join(policies)  # This is how the import lists them.
            for request in sorted({*on_minio, *on_larder}):
                counts[on_minio[request], on_larder[request]] += 1
                if on_larder[request] and not on_minio[request]:
                    faults.append(f"{bucket}: GRANTS {request}")
                elif on_minio[request] and not on_larder[request]:
                    if not self.is_named_for_member(request, bucket, output, policy_names):
                        faults.append(f"{bucket}: refuses {request}")

        print("Requests by whether MinIO and larder allow them:", dict(counts))
        self.assertEqual(len(faults), 0, "\n" + "\n".join(faults))
        self.assertGreater(counts[True, True], 0, "no request is allowed by both stores")
        self.assertGreater(counts[False, False], 0, "no request is refused by both stores")

    def test_conditions_on_tags_grant_no_more_than_on_minio(self):
        cases = list(itertools.product(("Allow", "Deny"), ("StringEquals", "StringNotEquals"),
                                       ("s3:ExistingObjectTag/k", "s3:RequestObjectTag/k")))
        # Nothing is random here. The seed only gives each case its own bucket.
        buckets = {}
        for seed, case in enumerate(cases):
            self.create_bucket_and_policies(seed, draw=policy_by_tag(*case))
            buckets[f"seed{seed}"] = case

        output = self.run_import(self.add_users(buckets))

        for bucket, case in buckets.items():
            on_minio = self.verdicts(self.source, bucket, send=send_tag_requests(self.source))
            on_larder = self.verdicts(self.larder, bucket, send=send_tag_requests(self.larder))
            only_larder_allows = [name for name in on_minio if on_larder[name] and not on_minio[name]]
            only_minio_allows = [name for name in on_minio if on_minio[name] and not on_larder[name]]
            unannounced = [name for name in only_minio_allows if not self.is_named(name, bucket, output)]

            with self.subTest(case):
                self.assertEqual(only_larder_allows, [])
                self.assertEqual(unannounced, [])
                # The user's policy both allows and denies requests on MinIO.
                verdicts_of_user = {on_minio[name] for name in on_minio if name.startswith("user")}
                self.assertEqual(verdicts_of_user, {False, True})

    def test_everyday_setups_name_only_what_differs(self):
        anonymous_access = {"seed0": "download", "seed1": "none", "seed2": "public", "seed3": "upload"}
        user_policies = {"seed0": "readonly", "seed1": "readwrite", "seed2": "readwrite",
                         "seed3": "writeonly"}
        for seed, (bucket, access) in enumerate(anonymous_access.items()):
            self.create_bucket_and_policies(seed, has_versions=False)
            # mc's policy takes the place of the random one.
            self.expect(self.source.delete("/" + bucket, policy=""), 204)
            self.minio.mc("anonymous", "set", access, "store/" + bucket)

        output = self.run_import(self.add_users(user_policies.keys(), policies=user_policies))

        # Every difference in the verdicts is a refusal that the import has named.
        refused = set()
        for bucket, policy in user_policies.items():
            on_minio = self.verdicts(self.source, bucket)
            on_larder = self.verdicts(self.larder, bucket)
            for request in (name for name in on_minio if on_larder[name] != on_minio[name]):
                self.assertTrue(on_minio[request], f"{bucket}: GRANTS {request}")
                self.assertTrue(self.is_named(request, bucket, output, policy), (bucket, request, output))
                subject = bucket if request.startswith("anonymous") else f"the policy '{policy}'"
                refused |= {(subject, row.words) for row in INTENDED if re.match(row.requests, request)}

        # An anonymous client cannot read seed3, so the test has no copy that could differ there.
        refused.add(("seed3", "copies of tagged objects"))

        # The import names nothing else.
        for named_subject, named_requests in named_differences(output):
            was_seen = any(subject == named_subject and words in named_requests for subject, words in refused)
            self.assertTrue(was_seen, f"{named_subject}: {named_requests}")

        # It names only one difference for the most common setups: download, none, readonly and readwrite.
        of_common_setups = [(subject, requests) for subject, requests in named_differences(output)
                            if re.search("seed[01]|'read", subject)]
        self.assertEqual(of_common_setups, [("seed0", "anonymous requests for versions")])

    def test_a_lock_needs_permission_from_one_of_a_users_policies_and_from_a_service_accounts_own(self):
        def file_that_allows(actions, resource):
            document = imported_users.policy(imported_users.statement("Allow", actions, resource))
            return file_with(json.dumps(document))

        self.create_bucket_and_policies(seed=1)  # An odd seed gives the bucket object lock.
        self.expect(self.source.delete("/seed1", policy=""), 204)
        paths = {
            "locks": file_that_allows("PutObjectLegalHold PutObjectRetention", "*"),
            "other": file_that_allows("PutObject", "other/*"),
            "job": file_that_allows("PutObject", "seed1/*"),
        }
        for name in "locks", "other":
            self.minio.mc("admin", "policy", "create", "store", name, paths[name])
        attached = {"a": "writeonly,locks", "b": "other", "c": "writeonly", "d": "writeonly"}
        self.add_users(attached.keys(), policies=attached)  # Their names are user-a to user-d.
        self.minio.mc("admin", "user", "svcacct", "add", "store", "user-a", "--access-key", "job",
                      "--secret-key", SECRET, "--policy", paths["job"])

        # The import names the two policies that lose the permission to set a lock.
        output = self.run_import(self.export_from_minio())
        self.assertEqual(named_differences(output), [
            ("the policy 'writeonly'", "uploads that set a lock"),
            ("the policy of the service account 'job'", "uploads that set a lock"),
        ])

        # MinIO accepts all three uploads. larder accepts only the one whose policies allow the lock.
        headers = content_md5(b"") | {"x-amz-object-lock-legal-hold": "ON"}
        for key, status in ("user-a", 200), ("user-c", 403), ("job", 403):
            self.expect(S3(self.source.port, (key, SECRET)).put("/seed1/held", b"", headers), 200)
            self.expect(S3(self.larder.port, (key, SECRET)).put("/seed1/held", b"", headers), status)
