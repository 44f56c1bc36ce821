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

# upload() sends the form and a PUT from a script. For each, it returns the status and the ETag, or "blocked".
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

    def link(self, operation, key):
        return self.s3.generate_presigned_url(operation, {"Bucket": self.bucket, "Key": key})

    def test_chromium(self):
        content, name = random_bytes(3 * MIB), "grüße 1+1.bin"
        self.write_files("files", {name: content})
        self.write_files("site", {"thanks.html": b"Thank you"})
        origin = self.serve(self.home / "site")
        thanks = {"success_action_redirect": origin + "/thanks.html"}
        for page, fields in (("plain", thanks), ("scripted", {})):
            post = self.s3.generate_presigned_post(
                self.bucket, page + "/${filename}", dict(fields),
                [["content-length-range", 1, 4 * MIB], *([fields] if fields else [])])
            inputs = "".join('<input type=hidden name="%s" value="%s">' % tuple(map(html.escape, field))
                             for field in post["fields"].items())
            self.write_files("site", {page + ".html": (PAGE % (post["url"], inputs)).encode()})
        browser = self.enterContext(Browser(str(self.home)))

        def find(selector):
            return "element/%s/" % [*browser.do("element", using="css selector", value=selector).values()][0]

        def choose_file(page):
            browser.do("url", url="%s/%s.html" % (origin, page))
            browser.do(find("[type=file]") + "value", text=str(self.home / "files" / name))

        # A plain form needs no CORS rule, and leads back to the site.
        choose_file("plain")
        browser.do(find("[type=submit]") + "click")
        browser.wait_for_text("Thank you")
        self.assertEqual(dict(urllib.parse.parse_qsl(browser.value("location.search")[1:])),
                         {"bucket": self.bucket, "key": "plain/" + name, "etag": '"%s"' % md5(content)})
        self.assertEqual(self.s3.get_object(Bucket=self.bucket, Key="plain/" + name)["Body"].read(), content)

        # A script can read the responses only once the bucket has a CORS rule.
        choose_file("scripted")
        upload = "upload(%s)" % json.dumps(self.link("put_object", "put"))
        self.assertEqual(browser.value(upload), ["blocked", "blocked"])
        rules = [{"AllowedOrigins": [origin], "AllowedMethods": ["POST", "PUT"], "ExposeHeaders": ["ETag"]}]
        self.s3.put_bucket_cors(Bucket=self.bucket, CORSConfiguration={"CORSRules": rules})
        self.assertEqual(self.s3.get_bucket_cors(Bucket=self.bucket)["CORSRules"], rules)
        self.assertEqual(browser.value(upload), ['204 "%s"' % md5(content), '200 "%s"' % md5(b"text")])
        self.s3.delete_bucket_cors(Bucket=self.bucket)
        self.assertRaises(self.s3.exceptions.ClientError, self.s3.get_bucket_cors, Bucket=self.bucket)

    def test_curl_with_tags_and_both_signature_versions(self):
        self.write_files(".", {"a.txt": b"text"})
        fields = {"acl": "private", "tagging": "<Tagging><TagSet><Tag><Key>a b</Key><Value>c/+=</Value></Tag>"
                                               "<Tag><Key>d</Key><Value/></Tag></TagSet></Tagging>"}
        for version in ("s3", "s3v4"):
            post = self.cluster.boto3(signature_version=version).generate_presigned_post(
                self.bucket, version, dict(fields), [{name: text} for name, text in fields.items()])
            options = [word for item in post["fields"].items() for word in ("--form-string", "=".join(item))]
            self.expect(self.curl_url(post["url"], *options, "-F", "file=@%s/a.txt" % self.home), 204)
            self.expect_stored({version: b"text"})
            self.assertEqual(self.s3.get_object_tagging(Bucket=self.bucket, Key=version)["TagSet"],
                             [{"Key": "a b", "Value": "c/+="}, {"Key": "d", "Value": ""}])

    def test_aws(self):
        rules = {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"], "MaxAgeSeconds": 60}]}
        bucket = ("--bucket", self.bucket)
        self.run_client("aws", "s3api", "put-bucket-cors", *bucket, "--cors-configuration", json.dumps(rules))
        self.assertEqual(self.run_client("aws", "s3api", "get-bucket-cors", *bucket).json(), rules)
        self.run_client("aws", "s3api", "delete-bucket-cors", *bucket)
        self.assertRaises(self.s3.exceptions.ClientError, self.s3.get_bucket_cors, Bucket=self.bucket)
