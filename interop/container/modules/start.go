// Starts an image with the Go module, and prints its address. Usage: start IMAGE [CLUSTER_ID]
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	var options []testcontainers.ContainerCustomizer
	if len(os.Args) > 2 {
		options = append(options, kafka.WithClusterID(os.Args[2]))
	}
	container, err := kafka.Run(context.Background(), os.Args[1], options...)
	if err != nil {
		log.Fatal(err)
	}
	brokers, err := container.Brokers(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(brokers[0])
}
