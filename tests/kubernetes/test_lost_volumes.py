#!/usr/bin/env python3
"""The chart on real pods: one, two and all volumes are lost; restores; and a reinstall."""
import datetime
import os
import time

import machine
from chart import ChartTest, attempt, destroy, nodes, paste, pod_ids, pods, ready_pods, secrets, volume_of, wait_healthy
from machine import run
from support.cluster import main, wait_for
from support.guides import Page, assert_shows, blocks

GUIDE, RESTORE = "docs/operations/kubernetes.md", "docs/operations/kubernetes-restore.md"


class LostVolumes(ChartTest):
    def test_losses_and_restores(self):
        self.install()
        self.turn_on_backup()
        self.lose_some_volumes()
        self.lose_all_volumes()
        self.restore_to_a_time()
        self.reinstall()
        self.restore_into_a_new_installation()
        paste("\n".join(blocks(GUIDE, "Uninstall")))
        self.assertEqual(run("kubectl", "get", "secret", "--output=name").split(), ["secret/shop-holdfast"])

    def turn_on_backup(self):
        turn_on, check = blocks(RESTORE, "Turn on the backup")
        with self.step("turn on the backup", is_graceful=True):
            paste(turn_on)
            self.wait_for_backup()
            paste(check)

    def lose_some_volumes(self):
        recover, old_pod = blocks(RESTORE, "Most volumes are lost")[0], pod_ids()["holdfast-2"]
        with self.step("lose one volume", is_graceful=True):
            paste(blocks(RESTORE, "One volume is lost")[0])
            wait_for("the pod is replaced", lambda: pod_ids().get("holdfast-2", old_pod) != old_pod, every=1)
            wait_healthy(nodes(3))
        with self.step("recover is refused on a healthy cluster", is_graceful=True):
            self.assertIn("nothing was changed", attempt(recover)[1])
        with self.step("lose two volumes, and recover", may_lose=True):
            destroy(nodes(3)[1:])
            wait_for("no pod is ready", lambda: not ready_pods(), every=1)
            paste(recover)
            wait_healthy(nodes(3))
        self.assert_lost_at_most_a_second()

    def lose_all_volumes(self):
        read_log, restore = blocks(RESTORE, "All volumes are lost")
        self.wait_for_backup()
        with self.step("lose all volumes: the pods wait, and one command restores", may_lose=True):
            destroy(nodes(3))
            wait_for("the donor has seen the loss",
                     lambda: "all nodes have lost" in paste("kubectl logs deploy/holdfast-backup"), seconds=180, every=1)
            assert_shows(Page(RESTORE).outputs("All volumes are lost")[0], paste(read_log))
            self.assertEqual(ready_pods(), [])
            paste(restore)
            wait_healthy(nodes(3))
        self.assert_lost_at_most_a_second()
        with self.step("turn on autoRestore", is_graceful=True):
            paste(blocks(RESTORE, "Restore without an operator")[0])
            self.wait_for_backup()
        with self.step("lose all volumes: autoRestore", may_lose=True):
            destroy(nodes(3))
            wait_healthy(nodes(3))
        self.assert_lost_at_most_a_second()

    def restore_to_a_time(self):
        self.wait_for_backup()
        moment = int(time.time()) + 1
        wait_for("there are later writes", lambda: max(self.clients.acknowledged.copy().values()) > moment + 2)
        restore, replace = blocks(RESTORE, "Restore to a chosen minute")
        time_text = datetime.datetime.fromtimestamp(moment, datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")
        with self.step("restore to a chosen time, which drops the later writes", may_lose=True):
            paste(restore.replace("2026-12-25T09:30:00Z", time_text))
            paste(replace)
            wait_healthy(nodes(3))
        self.assertGreater(self.lost[0], moment, "an earlier write is lost")
        survivors = [key for key in self.clients.acknowledged.copy() if moment + 1 < int(key.split("/")[-1]) / 1e9 < self.lost[-1] - 1]
        self.assertEqual(survivors, [], "later writes have survived")
        wait_for("the donor has deleted its copy", lambda: not os.listdir(volume_of("holdfast-backups") + "/restored"),
                 every=1)

    def reinstall(self):
        old_secrets = secrets()
        with self.step("uninstall, and install over the kept volumes"):
            paste(blocks(GUIDE, "Uninstall")[0])
            wait_for("the pods are gone", lambda: not pods(), every=1)
            paste(blocks(GUIDE, "Install")[2].replace("--wait", "--wait --set backup.mode=continuous"))
            wait_healthy(nodes(3))
        self.assertEqual(secrets(), old_secrets)

    def restore_into_a_new_installation(self):
        self.wait_for_backup()
        with self.step("restore into a new installation", may_lose=True):
            destroy(nodes(3))
            paste(blocks(GUIDE, "Uninstall")[0] + "kubectl delete pvc -l app=holdfast; kubectl delete configmap holdfast-created")
            paste(blocks(RESTORE, "Restore into a new installation")[0].replace("saved-backups", "holdfast-backups"))
            wait_healthy(nodes(3))
        self.assert_lost_at_most_a_second()


if __name__ == "__main__":
    machine.enter()
    main(timeouts={})
