"""Fixtures that the cluster tests share.  Start with cluster.py; chaos_cluster.py adds fault injection.

A test imports from here or from a helper in its own folder, never from another test.  `make check` and tests/run put
tests/ on PYTHONPATH."""
