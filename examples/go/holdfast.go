// Holdfast from Go, with the standard library alone: a call that retries safely, a counter, and a
// worker for the queue of docs/recipes/job-queue.md. Copy what you need.
//
//	go run holdfast.go count KEY [TIMES]
//	go run holdfast.go work
//
// docs/clients/go-and-java.md lists the environment variables.
package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	attemptTimeout = 5 * time.Second  // for one node, which may hang
	callTimeout    = 30 * time.Second // for all attempts together
	retryDelay     = 200 * time.Millisecond
	popWait        = 10 * time.Second
	claimTTL       = "1m" // a claim is not renewed, so this must be longer than the slowest job
	maxJobAttempts = 3
)

// ErrUnavailable means that no node served a request in time. The write may still be applied.
var ErrUnavailable = errors.New("no node served the request in time, and its outcome is unknown")

// Object is a JSON object in a request.
type Object = map[string]any

// Response is the answer to a batch or a transaction.
type Response struct {
	Succeeded bool
	Results   []Result
}

// Result is the result of one operation.
type Result struct {
	Key           string
	Value         string
	Binary        []byte `json:"value_b64"` // replaces Value if the value is not UTF-8
	Claim         string
	ClaimRevision int64 `json:"claim_revision"`
}

// Client is safe for concurrent use.
type Client struct {
	nodes     []string
	token     string
	http      *http.Client
	preferred atomic.Int64 // the index of the node that answered last
	finished  chan string  // idempotency keys whose stored responses the cluster may free
}

// NewClient takes its settings from the environment.
func NewClient() (*Client, error) {
	transport := &http.Transport{MaxIdleConnsPerHost: 32}
	c := &Client{http: &http.Client{Transport: transport}, finished: make(chan string, 1024)}
	if path := os.Getenv("HOLDFAST_CACERT"); path != "" {
		pem, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s has no certificate", path)
		}
	}
	if path := os.Getenv("HOLDFAST_TOKEN_FILE"); path != "" {
		token, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		c.token = strings.TrimSpace(string(token))
	}
	const local = "http://localhost:8001,http://localhost:8002,http://localhost:8003"
	c.nodes = strings.Split(cmp.Or(os.Getenv("HOLDFAST_ENDPOINTS"), local), ",")
	scheme := "http"
	for i, node := range c.nodes {
		if given, address, found := strings.Cut(node, "://"); found {
			scheme, node = given, address
		}
		node = scheme + "://" + node
		c.nodes[i] = node
		if !regexp.MustCompile(`^https?://[^/\s]+:\d+$`).MatchString(node) {
			return nil, errors.New("each of HOLDFAST_ENDPOINTS needs a host and a port, as in https://db1:8001,db2:8001")
		}
		if c.token != "" && !strings.HasPrefix(node, "https:") {
			return nil, errors.New("a token needs https:// in HOLDFAST_ENDPOINTS")
		}
	}
	return c, nil
}

// Call posts a request to /batch or /txn, where it may wait for up to wait. It tries the nodes in
// turn. All attempts have the same idempotency key, so the cluster applies at most one of them.
func (c *Client) Call(ctx context.Context, path string, wait time.Duration, request Object) (Response, error) {
	var response Response
	body, err := json.Marshal(request)
	if err != nil {
		return response, err
	}
	if wait > 0 {
		path += fmt.Sprintf("?wait=%dms", wait.Milliseconds())
	}
	key := rand.Text()
	header := c.header(key)
	ctx, cancel := context.WithTimeout(ctx, wait+callTimeout)
	defer cancel()
	first := int(c.preferred.Load())
	for attempt := 0; ; attempt++ {
		node := (first + attempt) % len(c.nodes)
		status, answer, err := c.post(ctx, c.nodes[node]+path, header, body, wait+attemptTimeout)
		if err == nil && status != http.StatusOK {
			err = fmt.Errorf("status %d: %s", status, bytes.TrimSpace(answer))
		}
		if status == 0 || status == 429 || status == 503 || status == 504 {
			select {
			case <-time.After(retryDelay):
				continue
			case <-ctx.Done():
				return response, fmt.Errorf("%w: %w", ErrUnavailable, err)
			}
		}
		c.preferred.Store(int64(node))
		// After a retry the key must stay, because an earlier attempt may still be in flight.
		if attempt == 0 {
			select {
			case c.finished <- key:
			default:
			}
		}
		if err == nil {
			err = json.Unmarshal(answer, &response)
		}
		return response, err
	}
}

// header also frees the response of an earlier call, because the cluster stores only so many.
func (c *Client) header(idempotencyKey string) http.Header {
	header := http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {idempotencyKey}}
	if c.token != "" {
		header.Set("Authorization", "Bearer "+c.token)
	}
	select {
	case key := <-c.finished:
		header.Set("Idempotency-Done", key)
	default:
	}
	return header
}

// post makes one attempt. The status is 0 if no whole response has arrived.
func (c *Client) post(ctx context.Context, url string, header http.Header, body []byte, timeout time.Duration) (int, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header = header
	request.GetBody = nil // or net/http would make attempts that Call does not know of
	response, err := c.http.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, nil, err
	}
	return response.StatusCode, answer, nil
}

// Add adds to a counter, and returns its new value. Concurrent additions never conflict.
func (c *Client) Add(ctx context.Context, key string, by int64) (int64, error) {
	add := Object{"type": "add", "key": key, "by": strconv.FormatInt(by, 10)}
	response, err := c.Call(ctx, "/batch", 0, Object{"operations": []Object{add}})
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(response.Results[0].Value, 10, 64)
}

// work returns whether the job has succeeded. It must be safe to repeat.
func work(job []byte) bool {
	fmt.Printf("working on %s\n", job)
	time.Sleep(time.Second) // stands for the real work
	return string(job) != "broken"
}

// runNextJob waits for a job, claims it, runs it, and records the outcome if the claim still exists.
func runNextJob(ctx context.Context, c *Client) error {
	pop := Object{"type": "pop", "prefix": "jobs/", "to": "claims/", "ttl": claimTTL}
	popped, err := c.Call(ctx, "/batch", popWait, Object{"operations": []Object{pop}})
	if err != nil || popped.Results[0].Claim == "" {
		return err
	}
	job := popped.Results[0]
	value, attempts := []byte(job.Value), "attempts/"+job.Key
	if job.Binary != nil {
		value = job.Binary
	}
	ifClaimed := func(steps ...Object) (Response, error) {
		claimed := Object{"key": job.Claim, "revision": job.ClaimRevision}
		return c.Call(ctx, "/txn", 0, Object{"if": []Object{claimed}, "then": steps})
	}

	// Count the attempt first, because a worker that dies cannot count it afterwards.
	counted, err := ifClaimed(Object{"type": "add", "key": attempts})
	if err != nil || !counted.Succeeded {
		return err
	}
	attempt, err := strconv.Atoi(counted.Results[0].Value)
	if err != nil {
		return err
	}
	outcome := "failed"
	if attempt <= maxJobAttempts && work(value) {
		outcome = "done"
	}
	steps := []Object{
		{"type": "delete", "key": job.Key},
		{"type": "delete", "key": job.Claim},
		{"type": "delete", "key": attempts},
		{"type": "set", "key": outcome + "/" + job.Key, "value_b64": value},
	}
	if outcome == "failed" && attempt < maxJobAttempts {
		delay := fmt.Sprintf("%.0fs", math.Pow(5, float64(attempt)))
		outcome, steps = "delayed", []Object{{"type": "set", "key": job.Claim, "value": "", "ttl": delay}}
	}
	recorded, err := ifClaimed(steps...)
	if err != nil {
		return err
	}
	if !recorded.Succeeded {
		outcome = "lost the claim"
	}
	fmt.Printf("%s: %s\n", outcome, value)
	return nil
}

func run(ctx context.Context, args []string) error {
	c, err := NewClient()
	if err != nil {
		return err
	}
	switch {
	case len(args) == 1 && args[0] == "work":
		for {
			if err := runNextJob(ctx, c); errors.Is(err, ErrUnavailable) {
				log.Print("starting again: ", err)
			} else if err != nil {
				return err
			}
		}
	case (len(args) == 2 || len(args) == 3) && args[0] == "count":
		times := 1
		if len(args) == 3 {
			if times, err = strconv.Atoi(args[2]); err != nil {
				return err
			}
		}
		for range times {
			count, err := c.Add(ctx, args[1], 1)
			if err != nil {
				return err
			}
			fmt.Println(count)
		}
		return nil
	}
	return errors.New("usage: count KEY [TIMES] | work")
}

func main() {
	log.SetFlags(0)
	if err := run(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}
