package ottla

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"time"
)

// The default transport may use a proxy, and idle connections would look like leaked goroutines.
var client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 2 * time.Minute}

// Fields describe a fault or an event, with the names of the control API. The server rejects unknown ones.
type Fields map[string]any

// Fault is a fault that AddFault has injected.
type Fault struct {
	cluster *Cluster
	path    string
}

// AddFault injects a fault, such as Fields{"api": "Produce", "error": "NOT_ENOUGH_REPLICAS", "times": 2}.
func (c *Cluster) AddFault(fields Fields) (*Fault, error) {
	var created struct{ ID int }
	if err := c.request(http.MethodPost, "/faults", fields, &created); err != nil {
		return nil, err
	}
	return &Fault{c, fmt.Sprintf("/faults/%d", created.ID)}, nil
}

// Fired returns how many requests the fault has affected so far.
func (f *Fault) Fired() (int, error) {
	var state struct{ Fired int }
	err := f.cluster.request(http.MethodGet, f.path, nil, &state)
	return state.Fired, err
}

// Remove removes the fault.
func (f *Fault) Remove() error {
	return f.cluster.request(http.MethodDelete, f.path, nil, nil)
}

// ClearFaults removes all faults.
func (c *Cluster) ClearFaults() error {
	return c.request(http.MethodDelete, "/faults", nil, nil)
}

// Event triggers an event, such as "kill_node" with Fields{"node": 2}.
func (c *Cluster) Event(name string, fields Fields) error {
	body := Fields{"event": name}
	maps.Copy(body, fields)
	return c.request(http.MethodPost, "/events", body, nil)
}

// CreateTopic creates a topic. The configs may be nil.
func (c *Cluster) CreateTopic(name string, partitions int, configs map[string]string) error {
	body := Fields{"name": name, "partitions": partitions}
	if configs != nil {
		body["configs"] = configs
	}
	return c.request(http.MethodPost, "/topics", body, nil)
}

// AdvanceClock moves the server's wall clock forward, for retention and queue delays.
func (c *Cluster) AdvanceClock(duration time.Duration) error {
	return c.request(http.MethodPost, "/clock", Fields{"advance_ms": duration.Milliseconds()}, nil)
}

func (c *Cluster) request(method, path string, fields Fields, result any) error {
	var body bytes.Buffer
	if fields != nil {
		if err := json.NewEncoder(&body).Encode(fields); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, c.URL("control")+path, &body)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(text, result)
}
