"""Makes the theme's search work in a site that is opened from files, without a web server.

The theme fetches its index as JSON, and runs the search in a worker.  A browser allows neither for a page from file://,
but it does load scripts.  So this module wraps the index and the worker's code in scripts, and theme/assets/search.js
hands both to the theme.
"""

import glob
import json
import os


def write_scripts(site, unsearchable_urls):
    index_path = os.path.join(site, "search", "search_index.json")
    with open(index_path, encoding="utf-8") as file:
        index = json.load(file)
    os.remove(index_path)
    index["docs"] = [entry for entry in index["docs"] if entry["location"].partition("#")[0] not in unsearchable_urls]
    with open(os.path.join(site, "search", "index.js"), "w", encoding="ascii") as file:
        file.write(f"receiveSearchIndex({json.dumps(index)});\n")

    (worker_path,) = glob.glob(os.path.join(glob.escape(site), "assets", "javascripts", "workers", "search.*.min.js"))
    with (
        open(worker_path, encoding="utf-8") as worker,
        open(os.path.join(site, "search", "worker.js"), "w", encoding="ascii") as file,
    ):
        file.write(f"var searchWorkerCode = {json.dumps(worker.read())};\n")
