// Logs in as each case of a file says, writes one record, and prints what came of it; see logins.py.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

type login struct{ Name, Bootstrap, Protocol, Mechanism, User, Password, Token, Ca, Pem, Topic string }

func write(one login) error {
	options := []kgo.Opt{kgo.SeedBrokers(one.Bootstrap), kgo.RequestRetries(1), kgo.RetryTimeout(3 * time.Second), kgo.DialTimeout(3 * time.Second)}
	if strings.HasSuffix(one.Protocol, "SSL") {
		config := &tls.Config{}
		if one.Ca != "" {
			pem, err := os.ReadFile(one.Ca)
			if err != nil {
				return err
			}
			config.RootCAs = x509.NewCertPool()
			config.RootCAs.AppendCertsFromPEM(pem)
		}
		if one.Pem != "" {
			pair, err := tls.LoadX509KeyPair(one.Pem, one.Pem)
			if err != nil {
				return err
			}
			config.Certificates = []tls.Certificate{pair}
		}
		options = append(options, kgo.DialTLSConfig(config))
	}
	scrammed := scram.Auth{User: one.User, Pass: one.Password}
	switch one.Mechanism {
	case "PLAIN":
		options = append(options, kgo.SASL(plain.Auth{User: one.User, Pass: one.Password}.AsMechanism()))
	case "SCRAM-SHA-256":
		options = append(options, kgo.SASL(scrammed.AsSha256Mechanism()))
	case "SCRAM-SHA-512":
		options = append(options, kgo.SASL(scrammed.AsSha512Mechanism()))
	case "OAUTHBEARER":
		options = append(options, kgo.SASL(oauth.Auth{Token: one.Token}.AsMechanism()))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	within, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := client.Ping(within); err != nil {
		return err
	}
	return client.ProduceSync(within, &kgo.Record{Topic: one.Topic, Value: []byte("x")}).FirstErr()
}

func main() {
	text, err := os.ReadFile(os.Args[1])
	if err != nil {
		panic(err)
	}
	var logins []login
	if err := json.Unmarshal(text, &logins); err != nil {
		panic(err)
	}
	for _, one := range logins {
		result := "ok"
		if err := write(one); err != nil {
			result = strings.ReplaceAll(err.Error(), "\n", " ")
		}
		fmt.Printf("%s: %s\n", one.Name, result)
	}
}
