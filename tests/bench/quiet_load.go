// quiet_load measures one row of quiet.py, with pauses in which the cluster falls idle.
//
//	quiet_load -endpoints=LEADER,FOLLOWER,FOLLOWER -samples=N ROW
//
// It prints the milliseconds of each sample on a line.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand"
	"net/http"
	"strings"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

var (
	endpoints = flag.String("endpoints", "", "three URLs, the leader's first")
	samples   = flag.Int("samples", 20, "how often to measure")
	roundTrip = flag.Duration("round-trip", 0, "between the nodes; it lengthens the pauses")
	limit     = flag.Duration("limit", 5*time.Minute, "fail after this time")

	ctx    = context.Background()
	leader *node
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// The pause is random, so that the samples fall anywhere between two heartbeats.
func pause() {
	time.Sleep(time.Duration(20+rand.Intn(50))*time.Millisecond + *roundTrip*3)
}

func timed(action func()) time.Duration {
	began := time.Now()
	action()
	return time.Since(began)
}

// The time from the start of `cause` until `wait`, which has long been blocked, returns.
func wakeUp(wait, cause func()) time.Duration {
	woken := make(chan time.Time)
	go func() { wait(); woken <- time.Now() }()
	time.Sleep(50*time.Millisecond + *roundTrip*10)
	pause()
	began := time.Now()
	cause()
	return (<-woken).Sub(began)
}

// The clients of one node.
type node struct {
	*etcd.Client
	lease     etcd.LeaseID
	mutex     *concurrency.Mutex
	restLease string // of the lock that restLock has taken
}

// Afterwards the connections are open, and the lease has had its first keepalive, which costs more.
func connect(url string) *node {
	n := &node{Client: must(etcd.New(etcd.Config{Endpoints: []string{url}, Logger: zap.NewNop()}))}
	session := must(concurrency.NewSession(n.Client, concurrency.WithTTL(3600)))
	n.lease, n.mutex = session.Lease(), concurrency.NewMutex(session, "lock")
	n.keepAlive()
	n.put()
	n.rest("GET", "/version", "")
	return n
}

func (n *node) put()        { must(n.Put(ctx, "k", "v")) }
func (n *node) get()        { must(n.Get(ctx, "k")) }
func (n *node) readTxn()    { must(n.Txn(ctx).Then(etcd.OpGet("k"), etcd.OpGet("l")).Commit()) }
func (n *node) keepAlive()  { must(n.KeepAliveOnce(ctx, n.lease)) }
func (n *node) timeToLive() { must(n.TimeToLive(ctx, n.lease)) }
func (n *node) lock()       { check(n.mutex.Lock(ctx)) }
func (n *node) unlock()     { check(n.mutex.Unlock(ctx)) }

func (n *node) register() {
	must(n.Put(ctx, "service", "v", etcd.WithLease(must(n.Grant(ctx, 3600)).ID)))
}

func (n *node) swap() {
	revision := must(n.Get(ctx, "k")).Kvs[0].ModRevision
	must(n.Txn(ctx).If(etcd.Compare(etcd.ModRevision("k"), "=", revision)).Then(etcd.OpPut("k", "v")).Commit())
}

// Returns once the watch exists.  `next` waits for its next response.
func (n *node) watch(key string, options ...etcd.OpOption) (next, cancel func()) {
	scope, cancel := context.WithCancel(ctx)
	responses := n.Watch(scope, key, append(options, etcd.WithCreatedNotify())...)
	next = func() { response := <-responses; check(response.Err()) }
	next()
	return next, cancel
}

func (n *node) rest(method, path, body string) []byte {
	request := must(http.NewRequest(method, n.Endpoints()[0]+path, strings.NewReader(body)))
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	text := must(io.ReadAll(response.Body))
	if response.StatusCode != http.StatusOK {
		log.Fatalf("%s %s: %s", method, path, text)
	}
	return text
}

func (n *node) restLock() {
	var lock struct{ Lease string }
	check(json.Unmarshal(n.rest("POST", "/locks/l?wait=30s", ""), &lock))
	n.restLease = lock.Lease
}

func (n *node) restUnlock() { n.rest("DELETE", "/locks/l?lease="+n.restLease, "") }

func (n *node) popJob() {
	n.rest("POST", "/batch?wait=30s", `{"operations":[{"type":"pop","prefix":"jobs/"}]}`)
}

func (n *node) appendJob() {
	n.rest("POST", "/batch", `{"operations":[{"type":"append","prefix":"jobs/","value":"x"}]}`)
}

func putToWatcher(writer, watcher *node) time.Duration {
	next, cancel := watcher.watch("k")
	defer cancel()
	return wakeUp(next, writer.put)
}

// Each takes one sample, given the two followers.
var rows = map[string]func(a, b *node) time.Duration{
	"put-leader":      func(_, _ *node) time.Duration { return timed(leader.put) },
	"put-follower":    func(a, _ *node) time.Duration { return timed(a.put) },
	"get-leader":      func(_, _ *node) time.Duration { return timed(leader.get) },
	"get-follower":    func(a, _ *node) time.Duration { return timed(a.get) },
	"get-after-put":   func(a, _ *node) time.Duration { leader.put(); return timed(a.get) },
	"watch-leader":    func(_, _ *node) time.Duration { return putToWatcher(leader, leader) },
	"watch-follower":  func(a, _ *node) time.Duration { return putToWatcher(leader, a) },
	"watch-across":    func(a, b *node) time.Duration { return putToWatcher(b, a) },
	"txn-swap":        func(a, _ *node) time.Duration { return timed(a.swap) },
	"txn-read":        func(a, _ *node) time.Duration { return timed(a.readTxn) },
	"lease-keepalive": func(a, _ *node) time.Duration { return timed(a.keepAlive) },
	"lease-ttl":       func(a, _ *node) time.Duration { return timed(a.timeToLive) },
	"lease-grant":     func(a, _ *node) time.Duration { return timed(a.register) },
	"lock-free":       func(a, _ *node) time.Duration { defer a.unlock(); return timed(a.lock) },
	"rest-lock-free":  func(a, _ *node) time.Duration { defer a.restUnlock(); return timed(a.restLock) },
	"rest-job":        func(a, b *node) time.Duration { return wakeUp(a.popJob, b.appendJob) },
	"lock-pass": func(a, b *node) time.Duration {
		b.lock()
		defer a.unlock()
		return wakeUp(a.lock, b.unlock)
	},
	"rest-lock-pass": func(a, b *node) time.Duration {
		b.restLock()
		defer a.restUnlock()
		return wakeUp(a.restLock, b.restUnlock)
	},
	"watch-create": func(a, _ *node) time.Duration {
		began := time.Now()
		_, cancel := a.watch("k")
		defer cancel()
		return time.Since(began)
	},
	"lease-end": func(a, _ *node) time.Duration {
		lease := must(leader.Grant(ctx, 2))
		due := time.Now().Add(time.Duration(lease.TTL) * time.Second)
		revision := must(leader.Put(ctx, "short", "v", etcd.WithLease(lease.ID))).Header.Revision
		next, cancel := a.watch("short", etcd.WithRev(revision+1))
		defer cancel()
		next()
		return time.Since(due)
	},
}

func main() {
	flag.Parse()
	row, urls := rows[flag.Arg(0)], strings.Split(*endpoints, ",")
	if row == nil || len(urls) != 3 {
		log.Fatal("usage: quiet_load -endpoints=LEADER,FOLLOWER,FOLLOWER ROW")
	}
	time.AfterFunc(*limit, func() { log.Fatal("it takes more than ", *limit) })
	leader = connect(urls[0])
	a, b := connect(urls[1]), connect(urls[2])
	for range *samples {
		pause()
		fmt.Println(row(a, b).Seconds() * 1000)
		a, b = b, a // the leader may favour one follower
	}
}
