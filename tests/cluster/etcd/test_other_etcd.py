"""A master of `larder server` does not use another store's etcd that runs at one of its endpoints."""
import json

from harness import SLOW, fetch, poll
from masters import MastersTest, base64_of


class OtherEtcd(MastersTest):
    def two_stores(self, *options):
        """The second endpoint of the first store's master is the etcd of the second, which is ahead."""
        ours, other = (self.new_masters(masters=1, volumes=1, replicas=1, master_options=more)
                       for more in (["--cluster-maintain", *options], []))
        self.expect(ours.put("/ours", "x"), 201)
        for number in range(30):
            self.expect(other.put(f"/other/{number}", "x"), 201)
        ours.master.stop()
        ours.master.argv[ours.master.argv.index("--cluster") + 1] += "," + other.etcds[0].url
        return ours, other

    def test_its_log_is_not_followed(self):
        ours, other = self.two_stores()
        ours.start_master()
        ours.etcds[0].kill()

        def keys():
            return json.loads(fetch("GET", ours.url + "/admin/digest").body)["keys"]
        before, logged = keys(), len(ours.master.log_text())
        poll("the master has tried both endpoints", 30 * SLOW,
             lambda: "etcd-does-not-answer" in ours.master.log_text()[logged:] or keys() != before)
        self.expect(ours.get_at(ours.master, "/other/29", follow=False), 503)
        self.assertEqual(keys(), before)
        ours.start_etcds()
        poll("the store is back", 30 * SLOW, lambda: ours.get_at(ours.master, "/ours").status == 200)

    def test_no_log_is_begun_there(self):
        ours, other = self.two_stores("--cluster-prefix", "/ours")
        ours.etcds[0].kill()
        ours.master.start()
        self.assertNotIn("kvs", other.etcd("kv/range", key=base64_of(b"/ours/store"))[1])
