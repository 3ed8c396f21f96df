// Package conformance runs the official Gateway API conformance suite against the cluster of the current kubeconfig.
// See docs/tasks/kubernetes/gateway-api.md.
package conformance

import (
	"testing"

	"sigs.k8s.io/gateway-api/conformance"
	meshtests "sigs.k8s.io/gateway-api/conformance/tests/mesh"
	"sigs.k8s.io/gateway-api/conformance/utils/suite"
	"sigs.k8s.io/gateway-api/pkg/features"
)

func TestMesh(t *testing.T) {
	options := conformance.DefaultOptions(t)
	options.NamespaceLabels = map[string]string{"kuma.io/sidecar-injection": "enabled"}
	options.ConformanceProfiles = []suite.ConformanceProfileName{
		suite.MeshHTTPConformanceProfileName,
		suite.MeshGRPCConformanceProfileName,
	}
	// All mesh features, and all others that a mesh test needs, so that none is skipped.
	supported := features.SetsToNamesSet(features.MeshCoreFeatures, features.MeshExtendedFeatures)
	for _, test := range meshtests.MeshConformanceTests {
		supported.Insert(test.Features...)
	}
	options.SupportedFeatures = supported.UnsortedList()
	conformance.RunConformanceWithOptions(t, options)
}
