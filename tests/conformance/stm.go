// Moves money between accounts with concurrency.NewSTM, through one client that sends its requests
// to the nodes in turn.  It fails at the first error or wrong balance.  Usage: stm ENDPOINT...
//
// A transaction reads its first key at one node, and each further key at another, with the revision
// of the first read.  The transactions follow each other at once, so that revision is often new.
package main

import (
	"fmt"
	"log"
	"math/rand"
	"os"
	"strconv"
	"sync"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	accounts  = 4
	transfers = 300 // of each writer
)

var (
	client  *etcd.Client
	lock    sync.Mutex
	want    [accounts]int // the balances after the transfers that have returned
	commits int
)

func transact(isolation concurrency.Isolation, body func(concurrency.STM)) {
	apply := func(stm concurrency.STM) error { body(stm); return nil }
	if _, err := concurrency.NewSTM(client, apply, concurrency.WithIsolation(isolation)); err != nil {
		log.Fatal("a transaction failed: ", err)
	}
}

// All but the repeatable reads see one revision, even in an attempt that will be repeated.
func balances(stm concurrency.STM, isolation concurrency.Isolation) (found [accounts]int) {
	sum := 0
	for i := range found {
		found[i], _ = strconv.Atoi(stm.Get(fmt.Sprint("account/", i))) // a missing key is 0
		sum += found[i]
	}
	if sum != 0 && isolation != concurrency.RepeatableReads {
		log.Fatal("the balances do not add up to 0: ", found)
	}
	return found
}

func transfer(isolation concurrency.Isolation) {
	order, amount := rand.Perm(accounts), 1+rand.Intn(100)
	from, to := order[0], order[1]
	transact(isolation, func(stm concurrency.STM) {
		found := balances(stm, isolation)
		stm.Put(fmt.Sprint("account/", from), fmt.Sprint(found[from]-amount))
		stm.Put(fmt.Sprint("account/", to), fmt.Sprint(found[to]+amount))
	})
	lock.Lock()
	defer lock.Unlock()
	want[from] -= amount
	want[to] += amount
	commits++
}

func main() {
	var err error
	if client, err = etcd.New(etcd.Config{Endpoints: os.Args[1:]}); err != nil {
		log.Fatal(err)
	}
	for _, isolation := range []concurrency.Isolation{
		concurrency.SerializableSnapshot, concurrency.Serializable, concurrency.RepeatableReads,
	} {
		for _, writers := range []int{1, 3} {
			var group sync.WaitGroup
			for range writers {
				group.Go(func() {
					for range transfers {
						transfer(isolation)
					}
				})
			}
			group.Wait()
			var found [accounts]int
			transact(isolation, func(stm concurrency.STM) { found = balances(stm, isolation) })
			if found != want {
				log.Fatalf("the balances are %v, but the transfers add up to %v", found, want)
			}
		}
	}
	fmt.Println(commits)
}
