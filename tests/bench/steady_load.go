// steady_load sends puts through etcd's own client at a fixed rate, without waiting for earlier ones.
//
//	steady_load -endpoints=HOST:PORT,... -rate=N -duration=TIME
//
// It prints BEGIN when the first put is due. At the end it prints a line for each put: the second at
// which it was due, the seconds from then until its end, and 1 if it succeeded or 0 if it failed.
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	keys       = 100000
	valueBytes = 256
	timeout    = 10 * time.Second
)

var (
	endpoints = flag.String("endpoints", "127.0.0.1:2379", "the nodes, which get the puts in turn")
	rate      = flag.Float64("rate", 1000, "puts per second")
	duration  = flag.Duration("duration", 5*time.Second, "no put is due after this time")
)

type put struct {
	due, took time.Duration
	succeeded int
}

func main() {
	flag.Parse()
	client, err := etcd.New(etcd.Config{Endpoints: strings.Split(*endpoints, ","), Logger: zap.NewNop()})
	if err == nil {
		_, err = client.Get(context.Background(), "connect")
	}
	if err != nil {
		log.Fatal(err)
	}
	value := strings.Repeat("v", valueBytes)
	puts := make([]put, int(*rate*duration.Seconds()))
	var group sync.WaitGroup
	fmt.Println("BEGIN")
	began := time.Now()
	for i := range puts {
		puts[i].due = time.Duration(float64(i) / *rate * float64(time.Second))
		time.Sleep(puts[i].due - time.Since(began))
		group.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			defer cancel()
			if _, err := client.Put(ctx, fmt.Sprintf("key-%08d", i*7919%keys), value); err == nil {
				puts[i].succeeded = 1
			}
			puts[i].took = time.Since(began) - puts[i].due
		})
	}
	group.Wait()
	out := bufio.NewWriter(os.Stdout)
	for _, one := range puts {
		fmt.Fprintf(out, "%f %f %d\n", one.due.Seconds(), one.took.Seconds(), one.succeeded)
	}
	out.Flush()
}
