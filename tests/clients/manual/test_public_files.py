"""The nginx recipe of larder-one-machine(7) serves one bucket's files, and nothing else of the store.

The recipe publishes the bucket www, whose index.html says "Welcome". The tests run it on a simulated machine,
and send each request of CASES from a second machine.
"""
from simulated_machines import SimulatedMachinesTest, on, section

PAGE = "tools/manual/larder-one-machine.7.md"
WELCOME = "200 <h1>Welcome</h1>"
# nginx must serve the objects with "public", and never those with "secret". The bucket www2 is public too,
# and its name begins like that of www.
FILL = """
larder bucket www2 --create --public on
echo secret | larder put private/a
echo secret | larder put www2/a
echo public | larder put --raw www/docs/index.html
echo public | larder put --raw 'www/a b+é%41?#.txt'
"""
# `get PATH OPTION...` follows redirects, and prints the status, and the body unless that is an error page of
# nginx. $etag is the ETag of the welcome page.
DEFINE_GET = """
get() {
    : >body
    status=$(curl -sL --path-as-is -o body -w '%{http_code}' --connect-to files.example:80:store1:80 \\
        "http://files.example$@")
    echo got $status $(grep -q '<center>nginx' body || cat body)
}
etag=$(curl -fsI -o /dev/null -w '%header{etag}' -H 'Host: files.example' http://store1/)
"""
# The path and the options for curl, and what `get` must print.
CASES = {
    # The bucket's files are served.
    "/": WELCOME,
    "/docs/": "200 public",
    "/a%20b+%C3%A9%2541%3F%23.txt": "200 public",
    "/docs/ -r 0-2": "206 pub",
    '/ -H "If-None-Match: $etag"': "304",
    "/missing": "404",
    "/missing/": "404",
    # This case prints the content type instead of the status, and only the body's first byte.
    "/docs/ -w '%{content_type}' -r 0-0": "text/html p",
    # The pages have no sandbox, so this header is empty.
    "/docs/ -w '%header{content-security-policy}'": "public",

    # A folder's address gets its slash, and keeps its query. The redirect never leads to another site.
    "'/docs?a=b' -w '%{url_effective}'": "http://files.example/docs/?a=b public",
    "//elsewhere -w '%{url_effective}'": "http://files.example//elsewhere/",
    "/missing.png -w '%{http_code},%{num_redirects}'": "404,0",

    # No request lists the bucket, or passes a query, credentials or a body to the store.
    "'/?list-type=2'": WELCOME,
    "'/index.html?acl'": WELCOME,
    "/index.html%3Facl": "404",
    "/%3Fversions": "404",
    "//": WELCOME,
    "/.": WELCOME,
    "/docs/..": WELCOME,
    "/ -u a:b": WELCOME,
    "/ -X GET -d body": WELCOME,

    # No path leads out of the bucket.
    "/private/a": "404",
    "/www2/a": "404",
    "/admin/ready": "404",
    # Appended to the bucket's name, this target would give /www2/a.
    "/ --request-target 2/a": "400",
    "/../private/a": "400",
    "/%2e%2e%2fprivate/a": "400",
    "/%252e%252e/private/a": "404",
    "/index.html%20HTTP/1.1%0D%0AX:": "404",

    # Nothing can be changed.
    "/index.html -X PUT -d x": "405",
    "/index.html -X DELETE": "405",
    "'/?delete' -d x": "405",
}
# The same, after the site has got an error page of its own.
ADD_ERROR_PAGE = "echo Sorry | larder put www/404.html"
CASES_WITH_ERROR_PAGE = {
    "/docs/missing.png": "404 Sorry",
    "/missing": "404 Sorry",
    "/private/a": "404 Sorry",
    # The request's range and condition do not apply to the error page.
    "/missing.png -r 0-1 -H 'If-None-Match: *'": "404 Sorry",
    "/docs": "200 public",
}


def requests(cases):
    return on("client", DEFINE_GET + "".join(f"get {case}\n" for case in cases))


class PublicFilesTest(SimulatedMachinesTest):
    def assert_all_cases(self, *, start_store, store_scheme):
        """`start_store` is a script that starts a store on store1."""
        recipe = section(PAGE, "Serve public files under a domain")

        output = self.run_isolated(
            start_store,
            self.blocks(recipe, ["store1"]),
            on("store1", f"""
                # The recipe assumes that the store has TLS.
                sed -i s,https://127,{store_scheme}://127, /etc/nginx/conf.d/public-files.conf
                systemctl restart nginx"""),
            on("store1", FILL),
            "boot 5 client\n",  # This starts a machine with the name client.
            requests(CASES),
            on("store1", ADD_ERROR_PAGE),
            requests(CASES_WITH_ERROR_PAGE)).stdout

        results = [line.removeprefix("got ") for line in output.splitlines() if line.startswith("got ")]
        self.maxDiff = None
        self.assertEqual(dict(zip(CASES, results)), CASES)
        self.assertEqual(dict(zip(CASES_WITH_ERROR_PAGE, results[len(CASES):])), CASES_WITH_ERROR_PAGE)

    def test_nginx_serves_only_the_bucket_from_the_store_of_the_page(self):
        machine = self.boot(["store1"], mounts=["/mnt/disk1", "/mnt/disk2", "/mnt/disk3"])
        store = self.blocks(section(PAGE, "Set up the store"), ["store1"])

        self.assert_all_cases(start_store=machine + store, store_scheme="https")

    def test_nginx_serves_only_the_bucket_from_a_store_without_credentials(self):
        """A store on loopback without access keys has no TLS. With all-users, nginx may do anything."""
        store = on("store1", """
            apt install larder_1.deb
            echo 'listen = 127.0.0.1' >>/etc/larder/server.conf
            systemctl start larder-server
            larder config set all-users on""")

        self.assert_all_cases(start_store="boot 1\n" + store, store_scheme="http")
