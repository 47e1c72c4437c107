// Ordinary integration tests, which know nothing of faults. Each makes its own data, and looks at no other.
package tests

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"testing"
	"time"
)

func TestHealth(t *testing.T) {
	call[bool](t, "GET", "/health")
}

func TestCheckout(t *testing.T) {
	order := call[int](t, "POST", "/checkout?cart="+unique("cart"))
	for attempt := 0; attempt < 10; attempt++ {
		time.Sleep(500 * time.Millisecond)
		if call[bool](t, "GET", fmt.Sprintf("/shipped?order=%d", order)) {
			return
		}
	}
	t.Fatalf("order %d was not shipped", order)
}

func TestPriceChange(t *testing.T) {
	product := unique("tea")
	for _, price := range []int{10, 12} {
		call[int](t, "POST", fmt.Sprintf("/set-price?product=%s&price=%d", product, price))
		if shown := call[int](t, "GET", "/price?product="+product); shown != price {
			t.Fatalf("%s costs %d, but the shop shows %d", product, price, shown)
		}
	}
}

func TestRestock(t *testing.T) {
	product := unique("milk")
	if units := call[int](t, "POST", "/restock?units=5&product="+product); units != 5 {
		t.Fatalf("5 units of %s were delivered, but the shop has %d", product, units)
	}
}

func unique(prefix string) string {
	return prefix + time.Now().Format("-150405.000")
}

// call sends a request to the API, and returns the decoded response. Any error fails the test.
func call[T any](t *testing.T, method, path string) (result T) {
	t.Helper()
	request, err := http.NewRequest(method, os.Getenv("API_URL")+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := (&http.Client{Timeout: 5 * time.Second}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK || json.Unmarshal(body, &result) != nil {
		t.Fatalf("%s %s: %s: %s", method, path, response.Status, body)
	}
	return result
}
