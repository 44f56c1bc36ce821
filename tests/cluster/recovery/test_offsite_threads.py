"""The commands that use many threads need no more open files than they may have."""
from harness import BIN
from offsite_drill import Host, new_directory
from supervised import ServerTest

OBJECTS = 300


class FewOpenFiles(ServerTest):
    def test_a_restore_and_a_download_of_many_small_objects(self):
        host = Host(self).start_store()
        files, target, download = new_directory(self), new_directory(self), new_directory(self)
        for number in range(OBJECTS):
            (files / str(number)).write_text(str(number))
        host.larder("put", "-r", f"{files}/", "docs/")
        host.larder("offsite", "setup", target, "--nightly")

        def limited_larder(*args):
            return host.run("prlimit", "--nofile=256", BIN + "/larder", *args)

        limited_larder("rm", "-r", "docs/")
        self.assertIn(f"verified {OBJECTS} objects", limited_larder("offsite", "restore", "docs"))
        limited_larder("get", "-r", "docs/", download)
        self.assertEqual({file.name: file.read_text() for file in download.iterdir()},
                         {str(number): str(number) for number in range(OBJECTS)})
