// Sends one request with Go's net/http. test_native_clients.py describes the arguments.
package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func bodyFrom(source string) io.Reader {
	switch source {
	case "":
		return nil
	case "-":
		return os.Stdin
	}

	file, err := os.Open(source)
	check(err)
	return file
}

func main() {
	request, err := http.NewRequest(os.Args[1], os.Args[2], bodyFrom(os.Args[3]))
	check(err)

	for _, line := range os.Args[4:] {
		name, value, _ := strings.Cut(line, ": ")
		request.Header.Set(name, value)
	}
	if accessKey, secretKey, found := strings.Cut(os.Getenv("ACCOUNT"), ":"); found {
		request.SetBasicAuth(accessKey, secretKey)
	}

	response, err := http.DefaultClient.Do(request)
	check(err)

	fmt.Fprintln(os.Stderr, response.StatusCode, response.Header.Get("ETag"))
	_, err = io.Copy(os.Stdout, response.Body)
	check(err)
}
