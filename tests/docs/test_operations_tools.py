#!/usr/bin/env python3
"""The commands of docs/operations that need HAProxy or Prometheus do what the pages say."""

import pathlib
import re
import shutil
import unittest

from support import ram_disk
from support.cluster import TOP, main, wait_for
from support.etcd_programs import need
from support.manual import ManualCluster, PracticeCluster

BALANCER = "docs/operations/load-balancer.md"

setUpModule = ram_disk.use_in_module


def copy_deploy_folder(cluster, folder):
    return pathlib.Path(
        shutil.copytree(f"{TOP}/deploy/{folder}", f"{cluster.directory}/deploy/{folder}", copy_function=shutil.copyfile)
    )


class Tools(unittest.TestCase):
    def test_haproxy_passes_requests(self):
        need("haproxy")
        cluster = self.enterContext(PracticeCluster())
        example = copy_deploy_folder(cluster, "load-balancers") / "haproxy.cfg"
        text = re.sub("bind :2379", f"bind :{cluster.ports.take()}", example.read_text())
        example.write_text(text.replace("bind :8000", cluster.localize("bind localhost:8000")))
        cluster.follow(BALANCER, "Start HAProxy")
        self.addCleanup(cluster.paste, 'kill "$(cat haproxy.pid)" || true')
        wait_for(
            "HAProxy has found the leader",
            lambda: cluster.paste('curl -X PUT localhost:8000/kv/a -d \'{"value":""}\' && echo ok || true').endswith(
                "ok\n"
            ),
            every=0.2,
        )
        cluster.follow(BALANCER, "Check the result")

    def test_promtool_accepts_the_example(self):
        need("promtool")
        cluster = self.enterContext(ManualCluster())
        copy_deploy_folder(cluster, "monitoring")
        cluster.follow("docs/operations/monitor.md", "Check the Prometheus configuration")


if __name__ == "__main__":
    main()
