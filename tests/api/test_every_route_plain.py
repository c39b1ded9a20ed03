#!/usr/bin/env python3
"""The requests of test_every_route.py, to a cluster without optional features.  That file explains
HOLDFAST_ROUTES and HOLDFAST_ROUTES_ON_BOTH."""

from route_requests import ETCD, REST
from test_every_route import Fixture, Walk

from support import ram_disk
from support.cluster import main

setUpModule = ram_disk.use_in_module


class NoFeatures(Walk):
    def test_all_routes_work_without_optional_features(self):
        with Fixture(False) as fixture:
            fixture.prepare()
            self.try_all(fixture, {"anonymous": None}, REST | ETCD)


if __name__ == "__main__":
    main()
