"""Temporary files in memory, for tests that are not about the disk.

On a shared disk, one fsync may take seconds.  A node then gives up its leadership, raises an alarm and lets requests
time out, all of it rightly.

    setUpModule = ram_disk.use_in_module

With HOLDFAST_ON_DISK (check-long, whose data is large), or without enough shared memory, the files stay on the disk."""

import contextlib
import os
import shutil
import tempfile
import unittest
from unittest import mock

FOLDER = "/dev/shm"
FREE_MIN = 4 << 30


def environment():
    """The variables that make a program create its temporary files there."""
    usable = os.access(FOLDER, os.W_OK) and shutil.disk_usage(FOLDER).free >= FREE_MIN
    return {"TMPDIR": FOLDER} if usable and "HOLDFAST_ON_DISK" not in os.environ else {}


@contextlib.contextmanager
def used():
    """For this process, and those that it starts."""
    with mock.patch.dict(os.environ, environment()), mock.patch.object(tempfile, "tempdir", None):
        yield


def use_in_module():
    unittest.enterModuleContext(used())
