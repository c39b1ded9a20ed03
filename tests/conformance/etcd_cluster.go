// Replaces the cluster of etcd's integration tests with Holdfast processes.  It offers what the
// tests of clientv3 use; test_clientv3.py compiles it in.
package integration

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/testutil"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/client/pkg/v3/types"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/config"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

const (
	RequestWaitTimeout = 5 * time.Second
	ThroughProxy       = false
	electionMs         = 600 // at most
)

var (
	// Each test runs in a network namespace of its own, so all ports are free.
	portsUsed atomic.Int32
	// The test does not tell the members apart.  So it gets at least three, and each client uses all.
	allNodes = os.Getenv("ALL_NODES") != ""
	// Without idle connections, which the tests would report as leaks.
	web = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
)

func newAddress() string {
	return fmt.Sprintf("127.0.0.1:%d", 20000+portsUsed.Add(1))
}

func port(address string) string {
	return address[strings.LastIndex(address, ":")+1:]
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func waitFor(what string, condition func() bool) {
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			panic("this did not happen: " + what)
		}
	}
}

type ClusterConfig struct {
	Size                                               int
	PeerTLS, ClientTLS                                 *transport.TLSInfo
	QuotaBackendBytes                                  int64
	MaxRequestBytes                                    uint
	ClientMaxCallSendMsgSize, ClientMaxCallRecvMsgSize int
	GRPCKeepAliveMinTime, WatchProgressNotifyInterval  time.Duration
	SkipCreatingClient, UseBridge                      bool
}

func (c *ClusterConfig) flags() []string {
	flags := []string{fmt.Sprintf("--election-timeout=%d-%dms", electionMs*2/3, electionMs),
		fmt.Sprint("--quota=", c.QuotaBackendBytes)}
	if c.MaxRequestBytes > 0 {
		flags = append(flags, fmt.Sprint("--max-request-size=", c.MaxRequestBytes))
	}
	// Some tests set the interval in a variable of etcd's server.
	if interval := cmp.Or(c.WatchProgressNotifyInterval, v3rpc.GetProgressReportInterval()); interval < time.Minute {
		flags = append(flags, fmt.Sprintf("--watch-progress-interval=%dms", interval.Milliseconds()))
	}
	if tls := c.ClientTLS; tls != nil {
		flags = append(flags, "--tls-cert="+tls.CertFile, "--tls-key="+tls.KeyFile,
			"--tls-client-ca="+tls.TrustedCAFile, "--tls-client-required", "--insecure")
	}
	return flags
}

// ---- a node

type member struct {
	config.ServerConfig
	cluster                      *ClusterV3
	number                       int
	client, raft, plain, bridged string // addresses
	flags, routes                []string
	process                      *exec.Cmd
	stopped                      chan struct{}
	bridge                       *bridge
	id                           uint64
}

func (m *member) ID() types.ID                { return types.ID(m.id) }
func (m *member) URL() string                 { return "http://" + m.plain }
func (m *member) Bridge() *bridge             { return m.bridge }
func (m *member) StopNotify() <-chan struct{} { return m.stopped }
func (m *member) Dial() (net.Conn, error)     { return net.Dial("tcp", m.client) }
func (m *member) Restart(testutil.TB) error   { return m.Launch() }
func (m *member) Terminate(t testutil.TB)     { m.Stop(t) }
func (m *member) WaitStarted(t testutil.TB)   { m.WaitOK(t) }

func (m *member) GRPCURL() string {
	switch {
	case m.cluster.config.ClientTLS != nil:
		return "https://" + m.client
	case m.cluster.config.UseBridge:
		return "http://" + m.bridged
	}
	return "http://" + m.client
}

func (m *member) get(path string) (status int, body string) {
	response, err := web.Get(m.URL() + path)
	if err != nil {
		return 0, ""
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(text)
}

func (m *member) Launch() error {
	log := must(os.OpenFile(os.Getenv("NODE_LOG"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600))
	defer log.Close()
	m.process = exec.Command(os.Getenv("HOLDFAST"), "server", "--id="+m.Name, "--data-dir="+m.DataDir,
		"--http-addr="+m.client, "--raft-addr="+m.raft)
	m.process.Args = append(m.process.Args, m.flags...)
	m.process.Env = append(os.Environ(), "LD_PRELOAD=faults.so",
		"HOLDFAST_FAULTS_ROUTES="+strings.Join(m.routes, ","))
	m.process.Stderr = log
	must(0, m.process.Start())
	m.stopped = make(chan struct{})
	// Not /livez, which passes before the member has joined.
	waitFor(m.Name+" listens", func() bool { status, _ := m.get("/version"); return status != 0 && status != 503 })
	if m.cluster.config.UseBridge {
		m.bridge = must(newBridge(m, must(net.Listen("tcp", m.bridged))))
	}
	return nil
}

// Like the original, it does not hand over the leadership.
func (m *member) Stop(testutil.TB) {
	if m.process == nil {
		return
	}
	if m.bridge != nil {
		m.bridge.Close()
	}
	m.process.Process.Kill()
	m.process.Wait()
	m.process = nil
	close(m.stopped)
}

func (m *member) WaitOK(testutil.TB) {
	waitFor(m.Name+" is ready", func() bool { status, _ := m.get("/readyz"); return status == 200 })
}

func (m *member) ReadyNotify() <-chan struct{} {
	m.WaitOK(nil)
	ready := make(chan struct{})
	close(ready)
	return ready
}

func (m *member) Metric(name string, labels ...string) (string, error) {
	_, text := m.get("/metrics")
	for _, line := range strings.Split(text, "\n") {
		matches := strings.HasPrefix(line, name)
		for _, label := range labels {
			matches = matches && strings.Contains(line, label)
		}
		if matches {
			return line[strings.LastIndex(line, " ")+1:], nil
		}
	}
	return "", nil
}

func (m *member) InjectPartition(_ testutil.TB, others ...*member) {
	for _, other := range others {
		m.cluster.askProxy("cut", m.number, other.number)
		m.cluster.askProxy("cut", other.number, m.number)
	}
}

func (m *member) connect(endpoints ...string) *clientv3.Client {
	c := m.cluster.config
	options := clientv3.Config{Endpoints: endpoints, DialTimeout: 5 * time.Second, Logger: zap.NewNop(),
		DialOptions:        []grpc.DialOption{grpc.WithBlock()},
		MaxCallSendMsgSize: c.ClientMaxCallSendMsgSize, MaxCallRecvMsgSize: c.ClientMaxCallRecvMsgSize}
	if c.ClientTLS != nil {
		options.TLS = must(c.ClientTLS.ClientConfig())
	}
	return must(clientv3.New(options))
}

// A client for the test.
func (m *member) newClient() *clientv3.Client {
	if allNodes {
		return m.connect(m.cluster.endpoints()...)
	}
	return m.connect(m.GRPCURL())
}

func (m *member) status() *pb.StatusResponse {
	client := m.connect(strings.Replace(m.GRPCURL(), m.bridged, m.client, 1))
	defer client.Close()
	return must(pb.NewMaintenanceClient(client.ActiveConnection()).Status(context.Background(), &pb.StatusRequest{}))
}

// ---- the cluster

type ClusterV3 struct {
	Members []*member
	config  *ClusterConfig
	folder  string
	clients []*clientv3.Client // by member, then those of ClusterClient
	proxy   *exec.Cmd          // tests/faults/proxy.c, between the initial members
	input   io.WriteCloser
	output  *bufio.Reader
}

func (c *ClusterV3) askProxy(words ...any) string {
	fmt.Fprintln(c.input, words...)
	return strings.TrimSpace(must(c.output.ReadString('\n')))
}

func (c *ClusterV3) newMember(raft string) *member {
	m := &member{cluster: c, number: len(c.Members), flags: c.config.flags(),
		client: newAddress(), raft: raft, bridged: newAddress()}
	m.plain = m.client
	if c.config.ClientTLS != nil {
		m.plain = newAddress()
		m.flags = append(m.flags, "--http-plain="+m.plain)
	}
	m.Name = fmt.Sprint("m", m.number)
	m.DataDir = filepath.Join(c.folder, m.Name)
	m.PeerURLs = types.MustNewURLs([]string{"http://" + raft})
	m.TickMs, m.ElectionTicks = 10, electionMs/10
	c.Members = append(c.Members, m)
	return m
}

func NewClusterV3(t testutil.TB, config *ClusterConfig) *ClusterV3 {
	c := &ClusterV3{config: config, folder: t.TempDir(), proxy: exec.Command(os.Getenv("PROXY"))}
	c.input, c.output = must(c.proxy.StdinPipe()), bufio.NewReader(must(c.proxy.StdoutPipe()))
	must(0, c.proxy.Start())
	size := config.Size
	if allNodes {
		size = max(size, 3)
	}
	for range size {
		c.newMember(newAddress())
	}
	for _, m := range c.Members {
		var peers []string
		for _, other := range c.Members {
			if other != m {
				peers = append(peers, other.raft)
				m.routes = append(m.routes, port(other.raft)+"="+c.askProxy("link", m.number, other.number, port(other.raft)))
			}
		}
		m.flags = append(m.flags, "--peers="+strings.Join(peers, ","))
		m.Launch()
	}
	for _, m := range c.Members {
		m.WaitOK(t)
		m.id = m.status().Header.MemberId
		if !config.SkipCreatingClient {
			c.clients = append(c.clients, m.newClient())
		}
	}
	c.waitMembersAnnounced()
	return c
}

// Each node lists the name and the client address of all.
func (c *ClusterV3) waitMembersAnnounced() {
	for _, m := range c.Members {
		client := m.connect(m.GRPCURL())
		waitFor(m.Name+" knows all members", func() bool {
			list, err := client.MemberList(context.Background())
			announced := 0
			for i := 0; err == nil && i < len(list.Members); i++ {
				announced += min(1, len(list.Members[i].ClientURLs))
			}
			return announced == len(c.Members)
		})
		client.Close()
	}
}

func (c *ClusterV3) Terminate(t testutil.TB) {
	for _, client := range c.clients {
		if client != nil {
			client.Close()
		}
	}
	for _, m := range c.Members {
		m.Stop(t)
	}
	c.input.Close()
	c.proxy.Wait()
}

// WaitLeader returns the index of the running member that all running members follow.
func (c *ClusterV3) WaitLeader(testutil.TB) (index int) {
	waitFor("the members agree on a leader", func() bool {
		leaders := map[uint64]bool{}
		index = -1
		for i, m := range c.Members {
			if m.process != nil {
				status := m.status()
				leaders[status.Leader] = true
				if status.Leader == status.Header.MemberId {
					index = i
				}
			}
		}
		return len(leaders) == 1 && index >= 0
	})
	return index
}

func (c *ClusterV3) Client(i int) *clientv3.Client { return c.clients[i] }
func (c *ClusterV3) RandClient() *clientv3.Client  { return c.clients[rand.Intn(c.config.Size)] }
func (c *ClusterV3) TakeClient(i int)              { c.clients[i] = nil }

func (c *ClusterV3) endpoints() (endpoints []string) {
	for _, m := range c.Members {
		endpoints = append(endpoints, m.GRPCURL())
	}
	return endpoints
}

func (c *ClusterV3) ClusterClient() (*clientv3.Client, error) {
	client := c.Members[0].connect(c.endpoints()...)
	c.clients = append(c.clients, client)
	return client, nil
}

func (c *ClusterV3) MustNewMember(_ testutil.TB, added *clientv3.MemberAddResponse) *member {
	m := c.newMember(strings.TrimPrefix(added.Member.PeerURLs[0], "http://"))
	m.id = added.Member.ID
	m.flags = append(m.flags, "--join="+c.Members[0].raft)
	return m
}

func (c *ClusterV3) AddAndLaunchLearnerMember(t testutil.TB) {
	added := must(c.Client(0).MemberAddAsLearner(context.Background(), []string{"http://" + newAddress()}))
	m := c.MustNewMember(t, added)
	m.Launch()
	m.WaitOK(t)
	c.waitMembersAnnounced()
}

func (c *ClusterV3) GetLearnerMembers() (learners []*pb.Member, err error) {
	for _, m := range must(c.Client(0).MemberList(context.Background())).Members {
		if m.IsLearner {
			learners = append(learners, m)
		}
	}
	return learners, nil
}

// ---- clients

func clientFactory(clients *[]*clientv3.Client, members []*member) func() *clientv3.Client {
	var lock sync.Mutex
	*clients = nil
	return func() *clientv3.Client {
		client := members[rand.Intn(len(members))].newClient()
		lock.Lock()
		defer lock.Unlock()
		*clients = append(*clients, client)
		return client
	}
}

func MakeSingleNodeClients(_ testutil.TB, c *ClusterV3, clients *[]*clientv3.Client) func() *clientv3.Client {
	return clientFactory(clients, c.Members[:1])
}

func MakeMultiNodeClients(_ testutil.TB, c *ClusterV3, clients *[]*clientv3.Client) func() *clientv3.Client {
	return clientFactory(clients, c.Members)
}

func CloseClients(_ testutil.TB, clients []*clientv3.Client) {
	for _, client := range clients {
		client.Close()
	}
}

func WaitClientV3(_ testutil.TB, kv clientv3.KV) {
	waitFor("the client can read", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), RequestWaitTimeout)
		defer cancel()
		_, err := kv.Get(ctx, "/")
		return err == nil
	})
}
