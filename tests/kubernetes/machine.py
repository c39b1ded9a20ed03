#!/usr/bin/env python3
"""One Kubernetes machine with a real kubelet, in namespaces of its own.  Needs root, and the programs of
scripts/kubernetes.sh.

    tests/run tests/kubernetes/machine.py COMMAND...      starts the machine, runs the command, and removes everything

`kubeadm init` creates the control plane, which stores its data in three Holdfast nodes.  CoreDNS and kube-proxy are
plain processes.  No image is pulled: that of Holdfast comes from the Containerfile, and the others are packed from the
programs on PATH.  Volumes are folders.  Memory limits and network policies are not enforced.

To keep one machine for many runs of a test, give `sleep 3000` as the command, and run the test with the nsenter command
that is printed.
"""

import glob
import hashlib
import io
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import time

from support.cluster import PROGRAM, TOP, wait_for

WORK = "HOLDFAST_MACHINE_FOLDER"  # this variable is set only on the machine
ADDRESS, STORE_ADDRESSES = "192.0.2.10", ["192.0.2.11", "192.0.2.12", "192.0.2.13"]
IMAGES = ["registry.example.com/holdfast:1", "registry.example.com/holdfast:2", "localhost/holdfast:latest"]
PROGRAMS = "helm kubeadm kubelet kubectl kube-proxy coredns containerd ctr runc ptp nft buildah rclone".split()
LIFETIME_S = 3600  # the machine ends after this time, even if its command hangs
DNS_CACHE_S = int(os.environ.get("HOLDFAST_MACHINE_DNS_CACHE_S", 30))  # the default is that of kubeadm
CGROUPS = "/sys/fs/cgroup"


def run(*command, **options):
    """The output of a command that must succeed."""
    ran = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    assert ran.returncode == 0, f"{command} failed:\n{ran.stdout[-3000:]}{ran.stderr[-3000:]}"
    return ran.stdout


def shell(script):
    return run("bash", "-euo", "pipefail", "-c", script)


def report(result):
    """scripts/check repeats these lines at its end."""
    print(f"\nRESULT: {result}", flush=True)


def write(path, *documents):
    """Writes JSON, which is also YAML."""
    pathlib.Path(path).parent.mkdir(parents=True, exist_ok=True)
    pathlib.Path(path).write_text("\n---\n".join(map(json.dumps, documents)), "utf-8")


def start(name, *command, **options):
    with open(f"{name}.log", "ab") as log:
        return subprocess.Popen(command, stdout=log, stderr=log, **options)


# ---- The machine.  These steps run in the work folder, and change no file or setting outside the namespaces.


def isolate(cgroup):
    shell(f"""
        hostname machine
        ip link set lo up
        ip link add eth0 type veth peer name eth1
        for address in {ADDRESS} {" ".join(STORE_ADDRESSES)}; do ip addr add $address/24 dev eth0; done
        ip link set eth0 up; ip link set eth1 up; ip route add default via 192.0.2.1
        echo 1 >/proc/sys/net/ipv4/ip_forward
        for folder in etc usr/libexec; do
            mkdir -p overlay/$folder/{{upper,work}}
            mount -t overlay overlay \\
                -o lowerdir=/$folder,upperdir=overlay/$folder/upper,workdir=overlay/$folder/work /$folder
        done
        mkdir lib log; mount --bind lib /var/lib; mount --bind log /var/log
        mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /opt
        mkdir /run/sys; mount -t sysfs sysfs /run/sys; mount --bind /run/sys/class/net /sys/class/net
        rm -f /etc/resolv.conf /etc/hosts
        echo 'nameserver {ADDRESS}' >/etc/resolv.conf
        printf '127.0.0.1 localhost\\n{ADDRESS} machine\\n' >/etc/hosts
        # The kubelet would change these settings for the whole computer, so it gets copies.
        for setting in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops; do
            cat /proc/sys/$setting >/run/${{setting#*/}}; mount --bind /run/${{setting#*/}} /proc/sys/$setting
        done
        [ ! -d {CGROUPS}/memory ] || mount -o remount,bind,ro {CGROUPS}/memory
        mount --make-rshared /""")
    # The cgroups of the containers are created below those of this process.  The machine stays in its memory cgroup.
    for procs in glob.glob(f"{CGROUPS}/*/cgroup.procs"):
        parent = pathlib.Path(procs).parent
        if parent.name == "memory" or parent.is_symlink() or os.path.exists(f"{CGROUPS}/cgroup.procs"):
            continue
        (parent / cgroup).mkdir()
        for name in ("cpuset.cpus", "cpuset.mems") if parent.name == "cpuset" else ():
            (parent / cgroup / name).write_text((parent / name).read_text())
        if (
            parent / cgroup / "cpu.shares"
        ).exists():  # inside a cgroup, `nice` would have no effect on the rest of the computer
            # The default of 1024 would give the whole machine the weight of one process.
            (parent / cgroup / "cpu.shares").write_text(str(round(10 * 1024 * 1.25 ** -os.nice(0))))
        (parent / cgroup / "cgroup.procs").write_text(str(os.getpid()))


def start_containerd():
    networks = os.path.abspath("networks")  # not /etc/cni/net.d, where podman installs a network that would win
    write(
        f"{networks}/pods.conflist",
        {
            "cniVersion": "0.4.0",
            "name": "pods",
            "plugins": [
                {
                    "type": "ptp",
                    "ipam": {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]},
                }
            ],
        },
    )
    # The options for rootless containers also let it run where root may not limit memory or lower oom_score_adj.
    pathlib.Path("containerd.toml").write_text(
        f"""version = 2
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "localhost/pause:3.10.1"
        restrict_oom_score_adj = true
        disable_cgroup = true
        disable_apparmor = true
        [plugins."io.containerd.grpc.v1.cri".cni]
        bin_dir = "{os.path.dirname(shutil.which("ptp"))}"
        conf_dir = "{networks}"
        """,
        "utf-8",
    )
    start(
        "containerd",
        "unshare",
        "--mount",
        "--propagation=unchanged",
        "sh",
        "-c",
        f"mount --make-rprivate /sys; umount {CGROUPS}/memory; exec containerd -c containerd.toml",
    )
    wait_for("containerd listens", lambda: os.path.exists("/run/containerd/containerd.sock"), every=0.1)


def import_image(archive):
    run("ctr", "--namespace=k8s.io", "images", "import", archive)
    os.remove(archive)


def pack_image(name, *programs):
    """Imports an image that has only these programs and their libraries.  The first is its entry point."""
    paths = [f"/usr/bin/{os.path.basename(program)}" for program in programs]
    files = dict(zip(paths, programs))
    for program in programs:
        libraries = re.findall(
            r"(/\S+) \(0x", subprocess.run(["ldd", program], capture_output=True, text=True, check=False).stdout
        )
        # ldd does not list the loader of a Go program that needs no library.
        libraries += re.findall(r"interpreter: (\S+)]", run("readelf", "--program-headers", program))
        files |= {os.path.normpath(library): library for library in libraries}
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w", dereference=True) as tar:
        for path, source in files.items():
            tar.add(source, path[1:])
    config = {
        "architecture": run("dpkg", "--print-architecture").strip(),
        "os": "linux",
        "config": {"Env": ["PATH=/usr/bin"], "Entrypoint": paths[:1]},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer.getbuffer()).hexdigest()]},
    }
    files = {
        "layer.tar": layer.getvalue(),
        "config.json": json.dumps(config).encode(),
        "manifest.json": json.dumps([{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]).encode(),
    }
    with tarfile.open("image.tar", "w") as tar:
        for file, data in files.items():
            info = tarfile.TarInfo(file)
            info.size = len(data)
            tar.addfile(info, io.BytesIO(data))
    import_image("image.tar")


def load_holdfast_image():
    """Builds the Containerfile from the folder of the program under test, which must be the release of
    scripts/static."""
    write("policy.json", {"default": [{"type": "insecureAcceptAnything"}]})
    buildah = ["buildah", f"--root={os.getcwd()}/buildah", "--runroot=/run/buildah", "--storage-driver=vfs"]
    run(
        *buildah,
        "build",
        "--signature-policy=policy.json",
        "--isolation=chroot",
        "--tag=holdfast",
        f"--file={TOP}/deploy/kubernetes/Containerfile",
        os.path.dirname(PROGRAM),
    )
    run(*buildah, "push", "--signature-policy=policy.json", "holdfast", f"docker-archive:image.tar:{IMAGES[0]}")
    import_image("image.tar")
    run("ctr", "--namespace=k8s.io", "images", "tag", "--force", *IMAGES)


def start_store(version):
    """The control plane's store, set up as the guide for etcd's users says."""
    for certificate in "etcd-ca", "apiserver-etcd-client":
        run("kubeadm", "init", "phase", "certs", certificate, f"--kubernetes-version={version}")
    for number, address in enumerate(STORE_ADDRESSES, 1):
        folder = os.path.abspath(f"store{number}")
        shutil.copytree("/etc/kubernetes/pki/etcd", f"{folder}/etcd")
        api = {"apiVersion": "kubeadm.k8s.io/v1beta4"}
        write(
            "certificates.yaml",
            {**api, "kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": address}},
            {**api, "kind": "ClusterConfiguration", "kubernetesVersion": version, "certificatesDir": folder},
        )
        for certificate in "etcd-server", "etcd-peer":
            run("kubeadm", "init", "phase", "certs", certificate, "--config=certificates.yaml")
        start(
            f"store{number}",
            PROGRAM,
            "server",
            f"--id=store{number}",
            "--data-dir=/var/lib/holdfast",
            f"--http-addr={address}:2379",
            f"--raft-addr={address}:2380",
            "--peers=" + ",".join(f"{a}:2380" for a in STORE_ADDRESSES),
            "--tls-cert=server.crt",
            "--tls-key=server.key",
            "--tls-client-ca=ca.crt",
            "--tls-client-required",
            "--peer-cert=peer.crt",
            "--peer-key=peer.key",
            "--peer-ca=ca.crt",
            cwd=f"{folder}/etcd",
        )
    for address in STORE_ADDRESSES:

        def listens(address=address):
            with socket.socket() as probe:
                return probe.connect_ex((address, 2379)) == 0

        wait_for("the store listens", listens, every=0.1)


def start_kubernetes(version):
    api, pki = {"apiVersion": "kubeadm.k8s.io/v1beta4"}, "/etc/kubernetes/pki"
    write(
        "kubeadm.yaml",
        {**api, "kind": "InitConfiguration", "nodeRegistration": {"imagePullPolicy": "Never", "taints": []}},
        {
            **api,
            "kind": "ClusterConfiguration",
            "kubernetesVersion": version,
            "imageRepository": "localhost",
            "networking": {"podSubnet": "10.244.0.0/16"},
            "etcd": {
                "external": {
                    "endpoints": [f"https://{address}:2379" for address in STORE_ADDRESSES],
                    "caFile": f"{pki}/etcd/ca.crt",
                    "certFile": f"{pki}/apiserver-etcd-client.crt",
                    "keyFile": f"{pki}/apiserver-etcd-client.key",
                }
            },
        },
        {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "cgroupDriver": "cgroupfs",
            "cgroupsPerQOS": False,
            "enforceNodeAllocatable": ["none"],
            "oomScoreAdj": 0,
            "featureGates": {"KubeletInUserNamespace": True},
            "evictionHard": {"nodefs.available": "1%", "imagefs.available": "1%"},
            "imageGCHighThresholdPercent": 100,
            "makeIPTablesUtilChains": False,
            "clusterDNS": [ADDRESS],
        },
    )
    init = start(
        "kubeadm",
        "kubeadm",
        "init",
        "--config=kubeadm.yaml",
        "--ignore-preflight-errors=SystemVerification",
        "--skip-phases=addon,show-join-command",
    )
    # There is no systemd that would start the kubelet.
    wait_for(
        "kubeadm has configured the kubelet",
        lambda: (
            init.poll() is not None
            or "[kubelet-start] Starting the kubelet" in pathlib.Path("kubeadm.log").read_text("utf-8")
        ),
        every=0.2,
    )
    start(
        "kubelet",
        "kubelet",
        "--config=/var/lib/kubelet/config.yaml",
        "--kubeconfig=/etc/kubernetes/kubelet.conf",
        f"--node-ip={ADDRESS}",
    )
    assert init.wait() == 0, pathlib.Path("kubeadm.log").read_text("utf-8")
    pathlib.Path("Corefile").write_text(
        f""".:53 {{
        bind {ADDRESS}
        kubernetes cluster.local in-addr.arpa ip6.arpa {{
            kubeconfig /etc/kubernetes/admin.conf kubernetes-admin@kubernetes
            ttl {DNS_CACHE_S}
        }}
        cache {DNS_CACHE_S}
    }}""",
        "utf-8",
    )
    start("coredns", "coredns")
    start(
        "kube-proxy",
        "kube-proxy",
        "--kubeconfig=/etc/kubernetes/admin.conf",
        "--proxy-mode=nftables",
        "--conntrack-max-per-core=0",
        "--conntrack-tcp-timeout-established=0",
        "--conntrack-tcp-timeout-close-wait=0",
        "--oom-score-adj=0",
    )
    run("kubectl", "wait", "--for=condition=Ready", "node/machine", "--timeout=5m")
    run("kubectl", "wait", "--for=create", "serviceaccount/default", "--timeout=5m")


def add_volumes(count, storage_class=""):
    """Creates empty volumes, to which Kubernetes binds the next claims.  A volume is never used for a second claim.
    A storage class is like the default of most clouds: it binds a volume only when a pod needs it, and lets it grow."""
    if storage_class:
        run(
            "kubectl",
            "apply",
            "-f",
            "-",
            input=json.dumps(
                {
                    "apiVersion": "storage.k8s.io/v1",
                    "kind": "StorageClass",
                    "metadata": {"name": storage_class},
                    "allowVolumeExpansion": True,
                    "provisioner": "kubernetes.io/no-provisioner",
                    "volumeBindingMode": "WaitForFirstConsumer",
                }
            ),
        )
    folders = [tempfile.mkdtemp(prefix="volume-", dir=os.environ[WORK]) for _ in range(count)]
    on_this_machine = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
    volumes = [
        {
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": {"generateName": "volume-"},
            "spec": {
                "capacity": {"storage": "40Gi"},
                "accessModes": ["ReadWriteOnce"],
                "local": {"path": folder},
                "storageClassName": storage_class,
                "nodeAffinity": {"required": {"nodeSelectorTerms": [on_this_machine]}},
            },
        }
        for folder in folders
    ]
    run("kubectl", "create", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": volumes}))


def run_as_init(command):
    """This is process 1 of the machine.  When it exits, the kernel ends all other processes, and drops the mounts."""
    signal.signal(signal.SIGALRM, lambda *_: sys.exit("the machine's time is up"))
    signal.alarm(LIFETIME_S)
    began, caller = time.monotonic(), os.getcwd()
    os.chdir(os.environ[WORK])
    # The compiler may be in /opt, which the next step hides.
    run("cc", "-static", "-xc", "-", "-o", "pause", input="int pause(void); int main(void) { for (;;) pause(); }")
    isolate(os.path.basename(os.environ[WORK]))
    start_containerd()
    version = re.search(r"v\d+\.\d+\.\d+", run("kubeadm", "version", "--output=short"))[0]
    pack_image("localhost/pause:3.10.1", os.path.abspath("pause"))
    for name in "kube-apiserver", "kube-controller-manager", "kube-scheduler":
        pack_image(f"localhost/{name}:{version}", shutil.which(name))
    load_holdfast_image()
    start_store(version)
    start_kubernetes(version)
    report(
        f"kubeadm init of Kubernetes {version}, with three Holdfast nodes as its store:"
        f" {time.monotonic() - began:.0f} s"
    )
    child = subprocess.Popen(command, cwd=caller)
    while True:  # process 1 also inherits the processes of ended containers
        pid, status = os.wait()
        if pid == child.pid:
            return os.waitstatus_to_exitcode(status)


# ---- Outside the machine


def remove_cgroups(name):
    def are_removed():
        for top in glob.glob(f"{CGROUPS}/*/{name}"):
            for folder, _, _ in os.walk(top, topdown=False):
                try:
                    os.rmdir(folder)
                except OSError:  # a process in it is still exiting
                    return False
        return True

    wait_for("the machine's cgroups are removed", are_removed, every=0.2)


def run_on_new_machine(command):
    """Returns the command's exit status.  After a failure, the logs of the machine are kept."""
    missing = [program for program in PROGRAMS if shutil.which(program) is None]
    if missing or os.getuid() != 0:
        print(
            f"SKIPPED: {missing[0]} is not installed; run scripts/check --kubernetes"
            if missing
            else "SKIPPED: this needs root"
        )
        return 77
    work, status = tempfile.mkdtemp(prefix="holdfast-machine-"), 1
    settings = {WORK: work, "KUBECONFIG": "/etc/kubernetes/admin.conf", "HOME": work}
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with subprocess.Popen(
        [
            "unshare",
            "--net",
            "--mount",
            "--pid",
            "--uts",
            "--ipc",
            "--fork",
            "--mount-proc",
            "--kill-child",
            sys.executable,
            os.path.abspath(__file__),
            *command,
        ],
        env={**os.environ, **settings},
    ) as machine:
        try:
            print(
                f"to enter the machine: nsenter --target=$(pgrep -P {machine.pid}) --net --mount --pid --uts --ipc"
                " --wd=. env",
                *(f"{name}={value}" for name, value in settings.items()),
                flush=True,
            )
            status = machine.wait()
        finally:
            machine.kill()
            machine.wait()
            remove_cgroups(os.path.basename(work))
            if status != 0:
                kept = tempfile.mkdtemp(prefix="holdfast-machine-logs-")
                for log in glob.glob(f"{work}/*.log"):
                    shutil.move(log, kept)
                print(f"the machine's logs are in {kept}")
            shutil.rmtree(work, ignore_errors=True)
    return status


def enter(dns_cache_s=DNS_CACHE_S):
    """Returns on the machine.  Anywhere else, runs the calling program on a new machine, and exits."""
    if WORK not in os.environ:
        os.environ["HOLDFAST_MACHINE_DNS_CACHE_S"] = str(dns_cache_s)
        sys.exit(run_on_new_machine([sys.executable, *sys.argv]))


if __name__ == "__main__":
    sys.exit(run_as_init(sys.argv[1:]) if WORK in os.environ else run_on_new_machine(sys.argv[1:]))
