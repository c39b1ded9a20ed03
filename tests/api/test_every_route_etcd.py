#!/usr/bin/env python3
"""The requests of test_every_route.py for etcd's API, to a cluster with all features.  That file explains
HOLDFAST_ROUTES and HOLDFAST_ROUTES_ON_BOTH."""

from route_requests import ETCD
from test_every_route import Walk

from support import ram_disk
from support.cluster import main

setUpModule = ram_disk.use_in_module


class AllFeatures(Walk):
    def test_all_methods_work_with_tls_auth_audit_tracing_and_threads(self):
        self.try_with_all_features(ETCD)


if __name__ == "__main__":
    main()
