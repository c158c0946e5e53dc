// Package ottla starts a Kafka cluster for tests, without Docker.
package ottla

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

// Options describe a cluster. The zero value is one node on a free port.
type Options struct {
	Nodes int
	// NodeID is the ID of the first node. The default is 1.
	NodeID *int
	// Ports has a port for each node, or the first of consecutive ports.
	Ports []int
	// Users for SASL, each as "NAME:PASSWORD". The first is a super user; others need ACLs.
	Users []string
	TLS   bool
	// Topics to create, each as "NAME" or "NAME:PARTITIONS".
	Topics []string
	// Overrides are broker settings.
	Overrides map[string]string
	// Timeout limits the start. The default is a minute.
	Timeout time.Duration
}

// Node is a broker, with its address as "HOST:PORT".
type Node struct {
	ID      int    `json:"id"`
	Address string `json:"address"`
}

// Cluster is a running cluster. Each method returns when it has taken effect.
type Cluster struct {
	BootstrapServers string `json:"bootstrap_servers"`
	// Brokers are the bootstrap servers as a list.
	Brokers []string `json:"-"`
	// LibrdkafkaProperties are all that confluent-kafka-go needs to connect, as the first user.
	LibrdkafkaProperties map[string]string `json:"librdkafka_properties"`
	// CAFile is the PEM certificate to trust, with TLS.
	CAFile    string `json:"ca_file"`
	Nodes     []Node `json:"nodes"`
	Directory string `json:"directory"`
	PID       int    `json:"pid"`

	ready  map[string]any
	server *process
}

// New starts a cluster that stops with the test. A failed test prints the server's log.
func New(t testing.TB, options Options) *Cluster {
	t.Helper()
	cluster, err := Start(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Close(); err != nil {
			t.Error(err)
		} else if t.Failed() {
			t.Log(cluster.Logs())
		}
	})
	return cluster
}

// Start returns when a client can produce. The cluster ends with this process at the latest.
func Start(options Options) (*Cluster, error) {
	server, err := spawn(options.arguments())
	if err != nil {
		return nil, err
	}
	if options.Timeout == 0 {
		options.Timeout = time.Minute
	}
	cluster := &Cluster{server: server}
	line, err := server.firstLine(options.Timeout)
	if err == nil {
		err = json.Unmarshal(line, cluster)
	}
	if err == nil {
		err = json.Unmarshal(line, &cluster.ready)
	}
	if err != nil {
		server.end()
		return nil, fmt.Errorf("ottla dev failed to start: %w\n%s", err, cluster.Logs())
	}
	cluster.Brokers = strings.Split(cluster.BootstrapServers, ",")
	// An older binary prints no properties, and has neither users nor TLS.
	if cluster.LibrdkafkaProperties == nil {
		cluster.LibrdkafkaProperties = map[string]string{"bootstrap.servers": cluster.BootstrapServers}
	}
	return cluster, nil
}

// URL returns the URL of a listener, such as "schema_registry", or "" if its service does not run.
func (c *Cluster) URL(name string) string {
	url, _ := c.ready[name+"_url"].(string)
	return url
}

// Logs returns the last 64 KiB of the server's log.
func (c *Cluster) Logs() string {
	return c.server.log.String()
}

// Close stops the cluster and deletes its data. It fails if the cluster has crashed.
func (c *Cluster) Close() error {
	c.server.end()
	if c.server.result != nil {
		return fmt.Errorf("ottla dev: %w\n%s", c.server.result, c.Logs())
	}
	return nil
}

func (o Options) arguments() []string {
	arguments := []string{"dev"}
	add := func(name string, value any) { arguments = append(arguments, fmt.Sprintf("--%s=%v", name, value)) }
	if o.Nodes != 0 {
		add("nodes", o.Nodes)
	}
	if o.NodeID != nil {
		add("node-id", *o.NodeID)
	}
	for _, port := range o.Ports {
		add("port", port)
	}
	for _, user := range o.Users {
		add("user", user)
	}
	if o.TLS {
		arguments = append(arguments, "--tls")
	}
	for _, topic := range o.Topics {
		add("topic", topic)
	}
	for name, value := range o.Overrides {
		add("override", name+"="+value)
	}
	return arguments
}
