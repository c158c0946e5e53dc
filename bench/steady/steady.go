// What python/steady.py does, with franz-go.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.DefaultProduceTopic(os.Args[2])}
	// The group of kafkajs reads these records too, and knows no snappy.
	options = append(options, kgo.ProducerBatchCompression(kgo.NoCompression()))
	work := write
	if len(os.Args) > 3 {
		options = append(options, kgo.ConsumeTopics(os.Args[2]), kgo.ConsumerGroup(os.Args[3]), kgo.DisableAutoCommit())
		work = read
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		panic(err)
	}
	running, end := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		end()
	}()
	work(running, client)
}

func report(err error) {
	if err != nil {
		fmt.Println("failed", err)
	} else {
		fmt.Println(time.Now().UnixMilli())
	}
}

func write(running context.Context, client *kgo.Client) {
	ticks := time.NewTicker(5 * time.Millisecond)
	for {
		select {
		case <-running.Done():
			client.Flush(context.Background())
			return
		case <-ticks.C:
			client.Produce(context.Background(), kgo.StringRecord("steady"), func(_ *kgo.Record, err error) { report(err) })
		}
	}
}

func read(running context.Context, client *kgo.Client) {
	for {
		fetches := client.PollFetches(running)
		if running.Err() != nil {
			return
		}
		if err := fetches.Err(); err != nil {
			report(err)
		} else if fetches.NumRecords() > 0 {
			report(client.CommitUncommittedOffsets(context.Background()))
		}
		time.Sleep(20 * time.Millisecond)
	}
}
