package conformance

import (
	"fmt"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	gateway "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/gateway-api/conformance"
	"sigs.k8s.io/gateway-api/conformance/utils/suite"
)

const (
	usableAddress   = "198.19.0.1"
	unusableAddress = "198.19.0.2"
)

// TestGateway tests the features in the status of the GatewayClass. Its cluster must have no load balancer.
func TestGateway(t *testing.T) {
	options := conformance.DefaultOptions(t)
	options.GatewayClassName = "kuma"
	options.ConformanceProfiles = []suite.ConformanceProfileName{
		suite.GatewayHTTPConformanceProfileName,
		suite.GatewayGRPCConformanceProfileName,
		suite.GatewayTLSConformanceProfileName,
		suite.GatewayTCPConformanceProfileName,
	}
	options.UsableNetworkAddresses = []gateway.GatewaySpecAddress{{Value: usableAddress}}
	options.UnusableNetworkAddresses = []gateway.GatewaySpecAddress{{Value: unusableAddress}}
	// The default would keep a small machine busy.
	options.TimeoutConfig.DefaultPollInterval = 500 * time.Millisecond
	go assignAddresses(t, options.Clientset)
	conformance.RunConformanceWithOptions(t, options)
}

// assignAddresses stands in for a load balancer. On a node, kube-proxy forwards the addresses in the status of a Service.
func assignAddresses(t *testing.T, client kubernetes.Interface) {
	for ctx := t.Context(); ctx.Err() == nil; time.Sleep(time.Second) {
		watch, err := client.CoreV1().Services("").Watch(ctx, meta.ListOptions{FieldSelector: "spec.type=LoadBalancer"})
		if err != nil {
			continue
		}
		for event := range watch.ResultChan() {
			service, ok := event.Object.(*core.Service)
			if !ok || len(service.Status.LoadBalancer.Ingress) > 0 || service.Spec.LoadBalancerIP == unusableAddress {
				continue
			}
			address := service.Spec.LoadBalancerIP
			if port := service.Spec.Ports[0].NodePort; address == "" {
				address = fmt.Sprintf("198.18.%d.%d", port/256, port%256)
			}
			service.Status.LoadBalancer.Ingress = []core.LoadBalancerIngress{{IP: address}}
			if _, err := client.CoreV1().Services(service.Namespace).UpdateStatus(ctx, service, meta.UpdateOptions{}); err != nil {
				watch.Stop()
			}
		}
	}
}
