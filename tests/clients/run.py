"""Runs the tests with real S3 clients, using the cluster tests' runner. Prints "clients: N passed, N failed".

Usage: run.py [OPTION]... [test_NAME[.CLASS[.METHOD]]]...   (--help lists the options)
"""
import os
import sys

if __name__ == "__main__":
    sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "cluster"))
    import run as cluster_runner
    sys.exit(cluster_runner.main(__file__, on_disk={"test_large", "test_disk_blocks"}))
