"""Runs the tests of the image and the package with the cluster tests' runner. They need root.

Usage: run.py [OPTION]... [test_NAME[.CLASS[.METHOD]]]...   (--help lists the options)
"""
import os
import sys

if __name__ == "__main__":
    sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster"))
    import run as cluster_runner
    on_disk = {"test_image", "test_image_emergencies", "test_compose", "test_apt_upgrade",
               "test_offsite_drill", "test_manual_stores"}
    sys.exit(cluster_runner.main(__file__, on_disk=on_disk))
