"""Chromium uploads with forms that boto3 has signed, from a page of another origin.

Two further tests need no browser: curl sends such a form, and aws manages a bucket's CORS rules.
"""
import functools
import html
import http.server
import json
import threading
import urllib.parse

from browser import Browser
from client_store import MIB, ClientTest, random_bytes
from harness import md5

FILE_NAME = "grüße 1+1.bin"
CONTENT = random_bytes(3 * MIB)
# The placeholders are the form's URL and its hidden fields. upload() sends the form and a PUT from a script.
# For each, it returns the status and the ETag, or "blocked".
PAGE = """<meta charset=utf-8>
<form action="%s" method=post enctype=multipart/form-data>
%s<input type=file name=file><input type=submit name=go>
</form>
<script>
const attempt = (...request) => fetch(...request).then(
  r => `${r.status} ${r.headers.get('ETag')}`, () => 'blocked');
async function upload(url) {
  const form = document.forms[0];
  return [await attempt(form.action, {method: 'POST', body: new FormData(form)}),
          await attempt(url, {method: 'PUT', body: 'text'})];
}
</script>"""


class Site(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class BrowserForms(ClientTest):
    VOLUMES = 1

    def setUp(self):
        super().setUp()
        self.s3 = self.cluster.boto3(signature_version="s3v4")
        self.s3.create_bucket(Bucket=self.bucket)

    def serve(self, folder):
        """Serves a folder as the application's site, and returns its origin."""
        server = self.enterContext(
            http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Site, directory=folder)))
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        self.addCleanup(server.shutdown)
        return "http://127.0.0.1:%d" % server.server_port

    def open_form(self, origin, folder, fields):
        """Adds a page whose signed form has these fields and uploads into the folder. Opens that page in
        a new browser, chooses the file FILE_NAME, and returns the browser."""
        conditions = [["content-length-range", 1, 4 * MIB]]
        conditions += [{name: value} for name, value in fields.items()]
        form = self.s3.generate_presigned_post(Bucket=self.bucket, Key=folder + "/${filename}",
                                               Fields=dict(fields), Conditions=conditions)
        inputs = "".join(f'<input type=hidden name="{html.escape(name)}" value="{html.escape(value)}">'
                         for name, value in form["fields"].items())
        self.write_files("site", {"form.html": (PAGE % (form["url"], inputs)).encode()})
        self.write_files("files", {FILE_NAME: CONTENT})

        browser = self.enterContext(Browser(str(self.home)))
        browser.do("url", url=origin + "/form.html")
        browser.do(self.element(browser, "[type=file]") + "/value", text=str(self.home / "files" / FILE_NAME))
        return browser

    def element(self, browser, selector):
        """Returns the element's path in WebDriver's API."""
        [element_id] = browser.do("element", using="css selector", value=selector).values()
        return "element/" + element_id

    def assert_no_cors_rules(self):
        with self.assertRaises(self.s3.exceptions.ClientError):
            self.s3.get_bucket_cors(Bucket=self.bucket)

    def test_a_plain_form_needs_no_cors_rule_and_leads_back_to_the_site(self):
        self.write_files("site", {"thanks.html": b"Thank you"})
        origin = self.serve(self.home / "site")
        browser = self.open_form(origin, "plain", {"success_action_redirect": origin + "/thanks.html"})

        browser.do(self.element(browser, "[type=submit]") + "/click")

        browser.wait_for_text("Thank you")
        key = "plain/" + FILE_NAME
        query = dict(urllib.parse.parse_qsl(browser.value("location.search").removeprefix("?")))
        self.assertEqual(query, {"bucket": self.bucket, "key": key, "etag": f'"{md5(CONTENT)}"'})
        self.assertEqual(self.s3.get_object(Bucket=self.bucket, Key=key)["Body"].read(), CONTENT)

    def test_a_script_reads_the_responses_only_if_the_bucket_has_a_cors_rule(self):
        origin = self.serve(self.home / "site")
        browser = self.open_form(origin, "scripted", fields={})
        put_url = self.s3.generate_presigned_url("put_object", {"Bucket": self.bucket, "Key": "put"})
        call_upload = f"upload({json.dumps(put_url)})"
        self.assertEqual(browser.value(call_upload), ["blocked", "blocked"])

        rules = [{"AllowedOrigins": [origin], "AllowedMethods": ["POST", "PUT"], "ExposeHeaders": ["ETag"]}]
        self.s3.put_bucket_cors(Bucket=self.bucket, CORSConfiguration={"CORSRules": rules})
        self.assertEqual(self.s3.get_bucket_cors(Bucket=self.bucket)["CORSRules"], rules)

        form_result, put_result = browser.value(call_upload)
        self.assertEqual(form_result, f'204 "{md5(CONTENT)}"')
        self.assertEqual(put_result, '200 "%s"' % md5(b"text"))

        self.s3.delete_bucket_cors(Bucket=self.bucket)
        self.assert_no_cors_rules()

    def test_a_form_from_curl_sets_tags_with_both_signature_versions(self):
        self.write_files(".", {"a.txt": b"text"})
        fields = {"acl": "private", "tagging": "<Tagging><TagSet><Tag><Key>a b</Key><Value>c/+=</Value></Tag>"
                                               "<Tag><Key>d</Key><Value/></Tag></TagSet></Tagging>"}
        conditions = [{name: value} for name, value in fields.items()]

        for version in ("s3", "s3v4"):  # These are Signature Versions 2 and 4.
            signer = self.cluster.boto3(signature_version=version)
            form = signer.generate_presigned_post(Bucket=self.bucket, Key=version, Fields=dict(fields),
                                                  Conditions=list(conditions))
            options = []
            for name, value in form["fields"].items():
                options += ["--form-string", f"{name}={value}"]

            self.expect(self.curl_url(form["url"], *options, "-F", f"file=@{self.home}/a.txt"), 204)

            self.expect_stored({version: b"text"})
            self.assertEqual(self.s3.get_object_tagging(Bucket=self.bucket, Key=version)["TagSet"],
                             [{"Key": "a b", "Value": "c/+="}, {"Key": "d", "Value": ""}])

    def test_aws_sets_shows_and_deletes_cors_rules(self):
        rules = {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"], "MaxAgeSeconds": 60}]}
        bucket = ("--bucket", self.bucket)

        self.run_client("aws", "s3api", "put-bucket-cors", *bucket, "--cors-configuration", json.dumps(rules))
        shown = self.run_client("aws", "s3api", "get-bucket-cors", *bucket)
        self.assertEqual(shown.json(), rules)

        self.run_client("aws", "s3api", "delete-bucket-cors", *bucket)
        self.assert_no_cors_rules()
