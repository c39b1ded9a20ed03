// Replaces Kubernetes' package of this name, so that each of its storage tests gets three Holdfast
// nodes instead of an embedded etcd.  test_kubernetes_storage.py compiles it in.
package testserver

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

// Each test runs in a network namespace of its own, so all ports are free.
var portsUsed atomic.Int32

func newAddress() string {
	return fmt.Sprintf("127.0.0.1:%d", 20000+portsUsed.Add(1))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func NewTestConfig(t testing.TB) *embed.Config {
	config := embed.NewConfig()
	config.ListenClientUrls = []url.URL{{Scheme: "http", Host: newAddress()}}
	return config
}

func startNode(t testing.TB, config *embed.Config, flags ...string) {
	node := exec.Command(os.Getenv("HOLDFAST"), "server", "--data-dir="+t.TempDir(), "--timeout=60s",
		"--election-timeout=400-600ms")
	node.Args = append(node.Args, flags...)
	if interval := config.ExperimentalWatchProgressNotifyInterval; interval > 0 {
		node.Args = append(node.Args, fmt.Sprintf("--watch-progress-interval=%dms", interval.Milliseconds()))
	}
	log, err := os.OpenFile(os.Getenv("NODE_LOG"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	must(t, err)
	defer log.Close()
	node.Stderr = log
	must(t, node.Start())
	t.Cleanup(func() {
		node.Process.Kill()
		node.Wait()
	})
}

// The client sends its requests to the nodes in turn, as that of an API server does.
func RunEtcd(t testing.TB, config *embed.Config) *kubernetes.Client {
	if config == nil {
		config = NewTestConfig(t)
	}
	endpoints := []string{config.ListenClientUrls[0].Host, newAddress(), newAddress()}
	raft := []string{newAddress(), newAddress(), newAddress()}
	for i, endpoint := range endpoints {
		startNode(t, config, fmt.Sprint("--id=node", i), "--http-addr="+endpoint, "--raft-addr="+raft[i],
			"--peers="+raft[(i+1)%3]+","+raft[(i+2)%3])
	}
	for _, endpoint := range endpoints {
		connect(t, endpoint).Close()
	}
	client := connect(t, endpoints...)
	t.Cleanup(func() { client.Close() })
	client.KV = storagetesting.NewKVRecorder(client.KV)
	client.Kubernetes = storagetesting.NewKubernetesRecorder(client.Kubernetes)
	return client
}

// Returns after a successful read.
func connect(t testing.TB, endpoints ...string) *kubernetes.Client {
	reconnect := grpc.ConnectParams{MinConnectTimeout: time.Minute,
		Backoff: backoff.Config{BaseDelay: 10 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second}}
	client, err := kubernetes.New(clientv3.Config{Endpoints: endpoints,
		Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithConnectParams(reconnect)}})
	must(t, err)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, err = client.KV.Get(ctx, "ready")
	must(t, err)
	return client
}
