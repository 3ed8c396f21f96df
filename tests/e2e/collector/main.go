// The OTLP receiver of the OpenTelemetry Collector. It prints what it gets as JSON, one line for each request.
//
// Its argument is the configuration of the receiver, as JSON. If `TOKEN` is set, a request needs it as its bearer token,
// and the configuration needs `include_metadata`.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"

	"go.opentelemetry.io/collector/client"
	"go.opentelemetry.io/collector/component"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/confmap"
	"go.opentelemetry.io/collector/consumer"
	"go.opentelemetry.io/collector/consumer/consumererror"
	"go.opentelemetry.io/collector/pdata/plog"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/ptrace"
	"go.opentelemetry.io/collector/receiver"
	"go.opentelemetry.io/collector/receiver/otlpreceiver"
)

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func printWith[T any](marshal func(T) ([]byte, error)) func(context.Context, T) error {
	return func(ctx context.Context, data T) error {
		token := os.Getenv("TOKEN")
		if token != "" && !slices.Contains(client.FromContext(ctx).Metadata.Get("authorization"), "Bearer "+token) {
			return consumererror.NewPermanent(errors.New("wrong token"))
		}
		_, err := fmt.Println(string(must(marshal(data))))
		return err
	}
}

func main() {
	ctx := context.Background()
	factory := otlpreceiver.NewFactory()
	config := factory.CreateDefaultConfig()
	var fields map[string]any
	check(json.Unmarshal([]byte(os.Args[1]), &fields))
	check(confmap.NewFromStringMap(fields).Unmarshal(config))

	settings := receiver.Settings{ID: component.NewID(factory.Type()), TelemetrySettings: componenttest.NewNopTelemetrySettings()}
	traces := must(consumer.NewTraces(printWith(new(ptrace.JSONMarshaler).MarshalTraces)))
	logs := must(consumer.NewLogs(printWith(new(plog.JSONMarshaler).MarshalLogs)))
	metrics := must(consumer.NewMetrics(printWith(new(pmetric.JSONMarshaler).MarshalMetrics)))
	// All signals share one receiver.
	must(factory.CreateTraces(ctx, settings, config, traces))
	must(factory.CreateLogs(ctx, settings, config, logs))
	check(must(factory.CreateMetrics(ctx, settings, config, metrics)).Start(ctx, componenttest.NewNopHost()))
	select {}
}
