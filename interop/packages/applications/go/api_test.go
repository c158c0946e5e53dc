// Every part of the module's API reaches the server.
package shop

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"ottla"
)

func succeeds(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contains(t *testing.T, value any, text string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(value), text) {
		t.Fatalf("%v lacks %q", value, text)
	}
}

func TestOlderBinary(t *testing.T) {
	kafka := ottla.New(t, ottla.Options{})
	if kafka.LibrdkafkaProperties["bootstrap.servers"] != kafka.BootstrapServers {
		t.Fatal(kafka.LibrdkafkaProperties)
	}
}

func TestAPIControl(t *testing.T) {
	t.Setenv("OTTLA_BIN", os.Getenv("NOISY"))
	kafka := ottla.New(t, ottla.Options{})
	contains(t, kafka.Logs(), "noise")
	succeeds(t, kafka.CreateTopic("daily", 2, nil))
	succeeds(t, kafka.AdvanceClock(time.Hour))
	succeeds(t, kafka.Event("run_retention", ottla.Fields{"topic": "daily"}))
	contains(t, kafka.Event("expire_member", ottla.Fields{"group": "nonesuch"}), "nonesuch")
	fault, err := kafka.AddFault(ottla.Fields{"disconnect": true})
	succeeds(t, err)
	succeeds(t, fault.Remove())
	contains(t, fault.Remove(), "404")
	succeeds(t, kafka.ClearFaults())
}

func TestAPIOptions(t *testing.T) {
	options := ottla.Options{Nodes: 2, NodeID: new(int), Ports: []int{0, 0}, Users: []string{"ann:secret"}, TLS: true}
	kafka := ottla.New(t, options)
	contains(t, kafka.Nodes[0].ID, "0")
	contains(t, kafka.LibrdkafkaProperties["security.protocol"], "SASL_SSL")
	contains(t, kafka.CAFile, kafka.Directory)
	_, err := ottla.Start(ottla.Options{Ports: []int{0, 0}})
	contains(t, err, "one port")
}

func TestAPIFailures(t *testing.T) {
	_, err := ottla.Start(ottla.Options{Overrides: map[string]string{"num.partitions": "many"}})
	contains(t, err, "many")
	_, err = ottla.Start(ottla.Options{Timeout: time.Nanosecond})
	contains(t, err, "not ready")
	kafka, err := ottla.Start(ottla.Options{})
	succeeds(t, err)
	succeeds(t, syscall.Kill(kafka.PID, syscall.SIGKILL))
	contains(t, kafka.Close(), "killed")
	succeeds(t, os.RemoveAll(kafka.Directory))
}

func TestHold(t *testing.T) {
	succeeds(t, os.WriteFile("held", []byte(fmt.Sprint(ottla.New(t, ottla.Options{}).PID)), 0o600))
	select {}
}
