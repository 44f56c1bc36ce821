"""A volume returns after its objects were repaired elsewhere, and after those replicas were lost too."""
import means  # noqa: F401  The import makes the harness available, so it comes first.
from coding import needs_replicas
from healing import wait_state
from store import FaultTest
from waiting import wait_for


@needs_replicas("reads from one volume alone")
class LateReturn(FaultTest):
    def test_a_late_volume_keeps_the_last_available_replicas(self):
        store = self.new_store(volumes=3, replicas=2, master_options=["--down-after", "1s"])
        late, *others = store.volumes
        client = store.new_client("one")
        self.addCleanup(client.close)
        keys = [f"/f/{number}" for number in range(30)]
        for key in keys:
            client.put(key, 3000)

        def keys_on_late_volume():
            """Returns the keys for which the index lists a replica on the late volume."""
            return [key for key in keys if late in map(store.volume_of, store.record(key)["volumes"])]

        held = keys_on_late_volume()
        files = store.files(late)
        self.assertTrue(held)

        # After --down-after, the master repairs the late volume's objects elsewhere. Then the other two fail.
        late.kill()
        wait_for("the objects are repaired elsewhere", lambda: not keys_on_late_volume(), every=0.2)
        for volume in others:
            volume.kill()
            wait_state(store, volume, "down", "lost")

        # The late volume's files are now the only available replicas, so the master must not remove them.
        late.start()
        wait_for("the master has decided about the files",
                 lambda: keys_on_late_volume() == held or store.files(late) != files, every=0.2)
        self.assertEqual(store.files(late), files)
        for key in held:
            client.get(key, must=True)

        # The other volumes return for the final check of the clients' history and of all files.
        store.start_again()
        self.end(store, "a lost volume returns with the last replicas", tried=1)
