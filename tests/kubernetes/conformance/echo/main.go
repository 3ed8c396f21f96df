// Command echo replaces the image of the suite's Pods where no registry is reachable. That image is not built from the
// suite's module. This program starts the module's own server, echo-basic, and is the "client" that the suite runs in Pods.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	pb "sigs.k8s.io/gateway-api/conformance/echo-basic/grpcechoserver"
)

// A request that takes longer fails the client.
const timeout = 5 * time.Second

func main() {
	if filepath.Base(os.Args[0]) != "client" {
		go serve("HTTP_PORT=7070", "GRPC_ECHO_SERVER=1")
		serve("HTTP_PORT=8080")
	}
	headers := http.Header{}
	method := flag.String("method", "GET", "the HTTP method")
	count := flag.Int("count", 1, "the number of requests")
	flag.Func("H", "a header, as NAME:VALUE", func(header string) error {
		name, value, _ := strings.Cut(header, ":")
		headers.Add(name, value)
		return nil
	})
	check(flag.CommandLine.Parse(os.Args[2:]))
	if target, isGRPC := strings.CutPrefix(os.Args[1], "grpc://"); isGRPC {
		callGRPC(target, *count)
		return
	}
	for range *count {
		callHTTP(*method, os.Args[1], headers)
	}
}

// serve runs one server, and exits when it does.
func serve(variables ...string) {
	server := exec.Command("/usr/bin/echo-basic")
	server.Env = append(variables, "POD_NAME="+os.Getenv("HOSTNAME"))
	server.Stderr = os.Stderr
	log.Fatal(server.Run())
}

func callHTTP(method, url string, headers http.Header) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, url, nil)
	check(err)
	request.Header, request.Host = headers, headers.Get("Host")
	// Unlike a client, a transport follows no redirects.
	response, err := http.DefaultTransport.RoundTrip(request)
	check(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check(err)
	fmt.Printf("StatusCode=%d\n", response.StatusCode)
	printHeaders("ResponseHeader", response.Header)
	var seen struct {
		Pod, Host, Path, Method string
		Headers                 http.Header
	}
	if json.Unmarshal(body, &seen) == nil {
		fmt.Printf("Hostname=%s\nHost=%s\nURL=%s\nMethod=%s\n", seen.Pod, seen.Host, seen.Path, seen.Method)
		printHeaders("RequestHeader", seen.Headers)
	}
	fmt.Println()
}

func printHeaders(field string, headers http.Header) {
	for name, values := range headers {
		for _, value := range values {
			fmt.Printf("%s=%s:%s\n", field, name, value)
		}
	}
}

func callGRPC(target string, count int) {
	connection, err := grpc.NewClient("passthrough:///"+target, grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err)
	for range count {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		response, err := pb.NewGrpcEchoClient(connection).Echo(ctx, &pb.EchoRequest{})
		cancel()
		check(err)
		// The suite expects 200 for the gRPC status OK.
		fmt.Printf("StatusCode=200\nHostname=%s\n\n", response.GetAssertions().GetContext().GetPod())
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
